#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "lib/engine/engine.hpp"
#include "lib/pool/counter_random.hpp"
#include "lib/pool/routes.hpp"
#include "lib/pool/row_queue.hpp"
#include "lib/pool/stop_and_wait.hpp"

namespace gossamer {

/// A model's number, of 64 bits, and then its bytes. A message never changes, so it needs no copy for each peer.
using ModelMessage = std::shared_ptr<const MessageBuffer>;

/// What the hops of a rank's stream have in common.
struct StreamShared {
  Engine& engine;
  std::uint32_t tag_id;
  std::size_t row_bytes;
  std::size_t message_rows;
  std::size_t model_message_bytes;
  ModelTree model_tree;
  ModelMessage newest_model{};
  Traffic traffic{};
};

/// One hop of a stream on one rank. Rows go downstream, from the givers to the trainers. Models go upstream. In each
/// direction the last message says that all ranks behind the sender have finished. For the driving thread.
class StreamHop {
 public:
  /// `shared` must outlive this object.
  StreamHop(StreamShared& shared, DealHop route, CounterRandom random);
  StreamHop(StreamHop&&) = delete;

  // The next four functions never wait, and return whether anything has happened.

  /// Notes which transfers have ended.
  bool poll() noexcept;
  /// Takes rows from the front of `queue` until the buffer for a row's destination is full. `is_last` says that the
  /// queue gets no further rows.
  bool send_rows(RowQueue& queue, bool is_last);
  /// Appends whole messages while `queue` has fewer than `bound` rows. The senders take turns. Throws `corrupt`.
  bool receive_rows(RowQueue& queue, std::size_t bound);
  /// `is_stopped` says that all trainers have finished whom this rank's later hops reach. Throws `corrupt`.
  bool pass_upstream(bool is_stopped);

  /// Whether receive_rows() has appended its last row.
  [[nodiscard]] bool has_received_all() const noexcept;
  /// Whether all trainers have finished whom this hop reaches. The argument is that of pass_upstream().
  [[nodiscard]] bool have_trainers_finished(bool is_stopped) const noexcept;
  /// Returns a rank that has not taken its last rows.
  [[nodiscard]] std::optional<int> slow_peer() const noexcept;
  /// Returns a rank of which this hop needs further messages.
  [[nodiscard]] std::optional<int> open_peer() const noexcept;
  [[nodiscard]] Flight* failed_flight() noexcept;

 private:
  /// Rows gather here while the last message is under way.
  struct Batch {
    MessageBuffer buffer;
    std::size_t bytes = 0;
  };
  struct Downstream {
    Downstream(StreamShared& shared, int peer, std::size_t index);
    std::size_t destination;
    MessageBuffer sent;
    std::shared_ptr<MessageBuffer> next_model;  // It is null unless the peer is the parent in the model's tree.
    StopAndWaitSender rows;
    StopAndWaitReceiver models;
  };
  struct Upstream {
    Upstream(StreamShared& shared, int peer);
    bool wants_models;
    MessageBuffer received;
    ModelMessage sent_model;
    StopAndWaitReceiver rows;
    StopAndWaitSender models;
  };

  bool sort_rows(RowQueue& queue);
  bool receive_from(Upstream& link, RowQueue& queue, bool has_room) const;
  bool receive_model(Downstream& link);
  MutableBytes model_buffer(Downstream& link);

  StreamShared& shared_;
  DealHop route_;
  CounterRandom random_;
  std::uint64_t sorted_ = 0;    // So many rows have got their destination.
  std::vector<Batch> batches_;  // By destination.
  bool has_sorted_all_ = false;
  std::size_t next_sender_ = 0;  // This is an index of upstream_, or its size for the rows that stay.
  std::deque<Downstream> downstream_;
  std::deque<Upstream> upstream_;
  std::vector<StopAndWait*> ends_;  // All senders and receivers of the links.
};

}  // namespace gossamer
