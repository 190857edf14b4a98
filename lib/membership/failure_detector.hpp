#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/deadline.hpp"
#include "base/long_wait.hpp"
#include "lib/bootstrap/revocation.hpp"
#include "lib/membership/control_network.hpp"
#include "lib/membership/roll_call.hpp"

namespace gossamer {

/// All ranks are told of a failure in this form.
struct Failure {
  int rank = -1;                 ///< This rank has failed; −1 stands for no rank in particular.
  Status status = Status::peer;  ///< Calls return this status.
  std::string sentence;          ///< goss_last_error() says this. At most kLongestSentence bytes of it are sent.
};

/// The failure of ranks that register different names.
inline Failure mismatch_of_names(const Minority& minority) {
  return {minority.lowest_rank, Status::mismatch,
          minority.sentence + ": register the same names in the same order on all ranks"};
}

/// A FailureDetector keeps control connections to the neighbours in the graph. They are TCP for any transport,
/// show that a rank is alive, and carry news of failures. When a process ends, by exit or kill −9, its neighbours
/// notice at once, since its kernel closes the connections; when a host vanishes, within 10 seconds (`kVanishedSeconds`
/// of unanswered keepalives). They do not notice a process that is merely stopped, for which its kernel answers.
/// Under on_failure=continue and shrink the connections go by a group::NodeListener, whose heartbeats decide who is
/// lost.
///
/// News floods the graph: every rank passes on news that is new to it, so that all ranks of a connected graph learn of
/// a failure after at most as many hops as its diameter. For one thread at a time. Only connect() and exchange()
/// block.
class FailureDetector {
 public:
  static constexpr std::size_t kLongestSentence = 500;
  static constexpr int kVanishedSeconds = 8;

  /// After `revocation->revoke()`, poll() returns a failure. Throws `system`.
  FailureDetector(int rank, std::unique_ptr<ControlNetwork> network, std::shared_ptr<Revocation> revocation = nullptr);
  /// Closes the connections. Without a farewell() before, the neighbours report this rank as dead.
  ~FailureDetector() = default;
  FailureDetector(FailureDetector&&) = delete;

  /// connect() and exchange() say by `wait` whom they miss.
  void remind_by(const LongWait& wait) noexcept { wait_ = wait; }
  /// How neighbours reach this rank: a blob for the bootstrap. Only before connect().
  [[nodiscard]] std::vector<std::byte> address() const { return network_->address(); }
  /// Connects to the neighbours, each of which calls connect(), too. To be called once. `addresses` and `same_host` are
  /// indexed by rank. Connections from anybody else are ignored. On failure the neighbours already connected are told,
  /// and it throws `system` (no route to a rank; with the addresses tried and the error of each), `timeout` (names a
  /// rank that did not come), or the failure that a neighbour reports. `spares`: other ranks, which name this
  /// one as a spare, too. That one is not reached, seconds after the last neighbour, is no failure.
  void connect(std::span<const int> neighbours, std::span<const std::vector<std::byte>> addresses,
               std::span<const char> same_host, double timeout_seconds, std::span<const int> spares = {});
  /// Makes neighbours of the spares among `ranks`, and closes the connections to the other spares. Both ends decide
  /// alike.
  void keep_spares(std::span<const int> ranks);
  /// Sends `mine` to all neighbours, and returns by rank what they send; the blobs of other ranks are empty. No rank
  /// may call poll() from the moment at which any rank calls this function until its own call. Throws `timeout`, naming
  /// a neighbour, or the failure that a neighbour reports.
  std::vector<std::vector<std::byte>> exchange(Bytes mine, double timeout_seconds);
  /// Takes over the neighbours of another detector of this rank.
  void adopt(FailureDetector& other);
  /// Whether `rank` is a neighbour, or a spare that connect() has reached.
  [[nodiscard]] bool has_reached(int rank) const noexcept { return find(rank) != nullptr; }
  /// "rank 3 (host node4)". Only neighbours have a host.
  [[nodiscard]] std::string name_of(int rank) const;

  /// Reads and passes on what has arrived. Returns the next failure that is new to this rank, or nothing: only then may
  /// the caller sleep on wait_fd(). Costs a system call.
  std::optional<Failure> poll();
  /// Tells all neighbours, unless there has been news of that rank before. This rank's own poll() does not return it.
  void announce(const Failure& failure);
  /// Readable when poll() has something to do.
  [[nodiscard]] int wait_fd() const noexcept { return epoll_.get(); }

  /// Tells all ranks that this one still receives bytes for a call that has `begun` long ago.
  void report_progress(Clock::time_point begun);
  /// When the oldest call began whose progress other ranks have reported since the last time, as far as poll() has
  /// read.
  std::optional<Clock::time_point> take_progress() noexcept { return std::exchange(progress_, std::nullopt); }

  /// Begins a new roll call: all ranks forget the answers to the last one. The first roll call needs no call_roll().
  void call_roll();
  /// Tells all ranks which call this rank is in, whereupon those that are in a call answer, too. Does nothing if this
  /// rank has answered this roll call before.
  void answer_roll(std::string_view call);
  /// The answers to the last roll call. If there are any, this rank should answer, too.
  [[nodiscard]] const Roll& roll() const noexcept { return roll_; }

  [[nodiscard]] int size() const noexcept { return size_; }
  /// The network device by which this rank has reached a neighbour or spare, see local_device().
  [[nodiscard]] std::string device_to(int rank) const;
  /// To the neighbour that is farthest away, see round_trip_of().
  [[nodiscard]] Clock::duration round_trip() const noexcept;
  /// Lets the kernel measure again to the neighbours that seem farther than `near`, and returns round_trip(). Blocks
  /// for a few times `near` at most. The neighbours' programs need not answer.
  Clock::duration measure_round_trip(Clock::duration near);

  /// Tells the neighbours that this rank leaves in order: the end of its connections is then no failure.
  void farewell();
  /// Whether every neighbour has said farewell or is dead, as far as poll() has read.
  [[nodiscard]] bool all_said_farewell() const noexcept;
  /// When `rank` has said farewell, as far as poll() has read. Nothing if it has not, or is no neighbour.
  [[nodiscard]] std::optional<Clock::time_point> farewell_of(int rank) const noexcept;

 private:
  struct Neighbour {
    int rank;
    std::string name;
    std::unique_ptr<ControlConnection> connection;
    std::optional<Clock::time_point> farewell{};  ///< when it was read
    bool closed = false;
    bool watched_for_write = false;
    std::vector<std::byte>* awaited = nullptr;  ///< exchange() waits for a blob of this neighbour, and wants it here
  };

  void reach_all(std::span<const int> neighbours, std::span<const std::vector<std::byte>> addresses,
                 std::span<const char> same_host, double timeout_seconds, std::span<const int> spares);
  void add_neighbour(Neighbour neighbour);
  [[nodiscard]] const Neighbour* find(int rank) const noexcept;
  void take_revocation();
  void serve(Neighbour& neighbour);
  void read_frames(Neighbour& neighbour);
  void take_failure(const Failure& failure, const Neighbour& from);
  void take_answer(Bytes payload, const Neighbour& from);
  void take_report(Bytes payload, const Neighbour& from);
  void send(Neighbour& neighbour, std::uint32_t kind, Bytes payload);
  void send_to_all(std::uint32_t kind, Bytes payload, const Neighbour* except);
  void watch(Neighbour& neighbour);
  void close(Neighbour& neighbour);

  int rank_;
  int size_ = 0;
  std::unique_ptr<ControlNetwork> network_;  // It is null after connect().
  Fd epoll_;
  LongWait wait_;
  std::shared_ptr<Revocation> revocation_;
  std::vector<Neighbour> neighbours_;  // in the order they connected; epoll events carry the index
  std::vector<Neighbour> spares_;      // not read until keep_spares()
  std::set<int> reported_;             // ranks of which there has been news
  std::deque<Failure> news_;           // not yet returned by poll()
  std::uint32_t roll_calls_ = 0;       // begun so far, by any rank
  Roll roll_;
  std::uint32_t reports_ = 0;  // of progress, by any rank
  std::optional<Clock::time_point> progress_;
};

}  // namespace gossamer
