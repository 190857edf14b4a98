#pragma once

#include <deque>

#include "base/mutex.hpp"
#include "lib/engine/call.hpp"
#include "lib/pool/pool_spec.hpp"
#include "lib/pool/queue_watch.hpp"
#include "lib/pool/stream_hop.hpp"
#include "lib/team/team.hpp"

namespace gossamer {

/// The messages of a pool that is a stream. Rows take the routes of a deal, but no rank waits for a round: a queue lies
/// before and after each hop, and the driving thread moves rows on whenever the next queue has room. Hops only lead to
/// later hops, so full queues cannot wait for each other in a circle.
///
/// One thread at a time may call give(), take() and finish(), and any thread the other functions. They throw Error.
class PoolStream final : private ProgressHandler {
 public:
  struct Setup {
    const Team& team;
    const PoolSpec& spec;
    const PoolRanks& ranks;
    QueueWatch& watch;
    std::string name;
    RandomStream random;
  };
  /// Gets the rows that have arrived, and leaves the queue empty.
  using Keep = FunctionRef<void(RowQueue& arrived)>;

  /// The team, the spec and the watch must outlive this object.
  explicit PoolStream(const Setup& setup);
  ~PoolStream() override;
  PoolStream(PoolStream&&) = delete;

  /// Moves all rows into a giver's queue. If that is full, waits or drops.
  void give(RowQueue& rows);
  /// Hands the rows that have arrived at a trainer to `keep`, until has_enough() or all givers have finished.
  void take(Keep keep, FunctionRef<bool()> has_enough);
  /// Says that this rank has finished, and waits until it needs no further message, and owes none.
  void finish(Keep keep);
  /// False after finish(). For the thread that may call that function.
  [[nodiscard]] bool is_open() const noexcept { return is_open_; }
  /// Whether this rank has finished, or else all ranks of the other side. A trainer has taken all rows then.
  [[nodiscard]] bool has_ended();

  void publish(Bytes model);
  /// Calls copy(model) and returns true, if a model has come since the last time.
  bool fetch(FunctionRef<void(Bytes model)> copy);
  /// The number of the model that this rank has last published or fetched.
  [[nodiscard]] std::uint64_t model_number() const;
  /// Throws `argument` unless this rank may publish, or fetch, a model of this size.
  void expect_model(std::size_t bytes, bool is_published) const;

  /// Returns the traffic since the last time.
  [[nodiscard]] Traffic take_traffic();

 private:
  bool on_progress() override;
  bool advance() GOSSAMER_REQUIRES(mutex_);
  [[nodiscard]] std::optional<int> awaited_peer() const GOSSAMER_REQUIRES(mutex_);
  [[nodiscard]] bool has_all_rows() const GOSSAMER_REQUIRES(mutex_);
  Task open(Call& call, std::vector<DealHop> routes, RandomStream random);
  Task close(CoroutineHome& home);
  void stop();
  void make_progress();
  void expect_working();
  bool take_arrived(Keep keep);
  /// `is_over` runs with the mutex held.
  void wait_until(const char* operation, const char* awaited, FunctionRef<bool()> is_over);
  Task watch(Call& call, FunctionRef<bool()> is_over);

  const Team& team_;
  const PoolSpec& spec_;
  QueueWatch& watch_;
  const std::string name_;
  const int publisher_;
  RowQueue taken_;
  bool is_open_ = false;

  std::mutex wait_mutex_;  // One thread at a time waits for moved_.
  Signal moved_;

  mutable Mutex mutex_;
  StreamShared shared_ GOSSAMER_GUARDED_BY(mutex_);
  std::deque<StreamHop> hops_ GOSSAMER_GUARDED_BY(mutex_);
  std::deque<RowQueue> queues_ GOSSAMER_GUARDED_BY(mutex_);  // Hop h moves rows from queue h to queue h + 1.
  Flight* failed_flight_ GOSSAMER_GUARDED_BY(mutex_) = nullptr;
  std::uint64_t model_number_ GOSSAMER_GUARDED_BY(mutex_) = 0;
  bool has_finished_ GOSSAMER_GUARDED_BY(mutex_) = false;
  bool have_others_finished_ GOSSAMER_GUARDED_BY(mutex_) = false;
};

}  // namespace gossamer
