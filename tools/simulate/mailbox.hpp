#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "tools/simulate/scheduler.hpp"
#include "tools/simulate/station.hpp"
#include "transport/transport.hpp"

namespace gossamer::simulation {

/// A posted send or receive, and how it will end.
struct Operation {
  Transfer* transfer = nullptr;  ///< Null once the transfer is abandoned.
  MutableBytes buffer = {};      ///< A send has none.
  Status status = Status::ok;
  std::size_t bytes = 0;
};

/// Matches the messages to one endpoint with its receives, and keeps its ended operations until progress().
///
/// A message is matched and copied as soon as both its send and its receive are posted, which mostly spares a second
/// copy. But the receive ends only when the message has arrived, and when the rank's processor has worked on it.
class Mailbox {
 public:
  using Key = std::pair<int, std::uint64_t>;  ///< The sender and the tag.

  /// `scheduler` and `station` must outlive the mailbox.
  Mailbox(Scheduler& scheduler, int rank, Station& station) noexcept
      : scheduler_(scheduler), rank_(rank), station_(station) {}

  /// Takes a message that is sent now, and returns the event of its arrival.
  std::function<void()> announce(Key key, Bytes data, Freight freight);
  /// The receive fails if `sender_has_closed`, unless its message has been sent.
  void expect(Key key, std::shared_ptr<Operation> receive, bool sender_has_closed);
  /// Fails the receives for which that rank has sent no message.
  void give_up_on(int sender);
  /// Wakes the rank, which then finds the operation by take_ended().
  void end(std::shared_ptr<Operation> operation);

  [[nodiscard]] bool has_ended() const noexcept { return !ended_.empty(); }
  std::vector<std::shared_ptr<Operation>> take_ended() noexcept { return std::exchange(ended_, {}); }

  /// Afterwards no buffer of a receive is written.
  void close() noexcept;
  [[nodiscard]] bool is_closed() const noexcept { return is_closed_; }

 private:
  struct Message {
    std::size_t bytes = 0;
    std::size_t wire_bytes = 0;
    bool has_arrived = false;
    std::vector<std::byte> copy;         // It waits for a receive.
    std::shared_ptr<Operation> receive;  // Null until the message is matched.
  };

  std::shared_ptr<Operation> take_receive(Key key);
  static void match(Message& message, Bytes content, std::shared_ptr<Operation> receive) noexcept;
  void work_on(const Message& message);

  Scheduler& scheduler_;
  int rank_;
  Station& station_;
  // Entries of equal keys stay in the order in which they came.
  std::multimap<Key, std::shared_ptr<Operation>> receives_;
  std::multimap<Key, std::shared_ptr<Message>> messages_;
  std::vector<std::shared_ptr<Operation>> ended_;
  double busy_until_ = 0;  // The processor works on earlier messages until then.
  bool is_closed_ = false;
};

}  // namespace gossamer::simulation
