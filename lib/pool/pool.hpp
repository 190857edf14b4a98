#pragma once

#include <optional>
#include <span>

#include "lib/communicator/communicator.hpp"
#include "lib/pool/all_to_all.hpp"
#include "lib/pool/deal_queue.hpp"
#include "lib/pool/pool_stream.hpp"
#include "lib/pool/reservoir.hpp"
#include "lib/pool/saved_pool.hpp"

namespace gossamer {

/// A goss_pool. A row goes from the send buffers, by an all-to-all, into the reservoir of some rank. The deals run as
/// calls on a tensor without elements, so their requests are like all others. A stream has such deals only in load().
/// Any thread may call the functions, which throw Error.
class Pool {
 public:
  /// Collective. `number` tells the communicator's pools apart. `spec` is called once, and its error is reported to all
  /// ranks.
  Pool(Communicator& comm, std::uint32_t number, FunctionRef<PoolSpec()> spec);
  ~Pool();
  Pool(Pool&&) = delete;

  [[nodiscard]] Communicator& comm() const noexcept { return comm_; }
  [[nodiscard]] std::size_t row_bytes() const noexcept { return spec_.row_bytes; }
  [[nodiscard]] std::size_t size();

  /// Adds all rows, or none. `rows` is called only if so many rows can wait for the next deal.
  void add(std::size_t count, FunctionRef<Bytes()> rows);
  void draw(MutableBytes rows);

  void deal();
  /// Returns the slot for which the caller must wait, or null if the pool waits by itself.
  TensorSlot* start_deal();

  void finish();
  /// Throws `argument` if the pool is no stream. `call` names the function that needs one.
  [[nodiscard]] PoolStream& stream(std::string_view call);
  [[nodiscard]] bool is_stream() const noexcept { return spec_.is_stream; }
  [[nodiscard]] const QueueWatch& queue_watch() const noexcept { return queue_watch_; }

  /// Writes the state to room(bytes), unless that is empty.
  void save(FunctionRef<MutableBytes(std::size_t bytes)> room);
  /// Collective. `states` is called once, and its error is reported to all ranks.
  void load(FunctionRef<Bytes()> states);

 private:
  /// Such a rank needs nothing from a deal, so the progress thread makes the deals.
  [[nodiscard]] bool only_gives() const noexcept { return spec_.capacity == 0 && comm_.team().config.progress_thread; }
  void expect_room(std::size_t count) const GOSSAMER_REQUIRES(mutex_);
  void buffer_rows(Bytes rows) GOSSAMER_REQUIRES(mutex_);
  void add_in_lock_step(Bytes rows);
  [[nodiscard]] SavedPool::Header header() const GOSSAMER_REQUIRES(mutex_);
  void deal_in_lock_step();
  void deal_in_stream();
  void keep(RowQueue& arrived);
  void wait_for_room();
  void queue_deal(Communicator::Form form);
  Task make_queued_deals(Call& call);
  void take_arrived() GOSSAMER_REQUIRES(mutex_);
  void wait_for_deals();
  void reset(std::uint64_t deals);
  void restore(const SavedPool& own);
  void redistribute(std::span<const SavedPool> states, const LoadedPools& all);

  Communicator& comm_;
  PoolSpec spec_;
  std::optional<AllToAll> all_to_all_;
  DealQueue queue_;
  TensorSlot* slot_ = nullptr;
  QueueWatch queue_watch_{comm_.team().log};

  // This mutex is held throughout a deal, a finish, a save and a load, which may wait for other ranks.
  std::mutex call_mutex_;
  std::optional<RowQueue> given_;  // A deal is moving these rows into the stream's queue.
  std::optional<PoolStream> stream_;

  // This mutex comes second, and is never held in a wait.
  mutable Mutex mutex_;
  std::optional<Reservoir> reservoir_ GOSSAMER_GUARDED_BY(mutex_);
  std::optional<SendBuffers> added_ GOSSAMER_GUARDED_BY(mutex_);         // These rows wait for the next deal.
  std::optional<RowQueue> added_to_stream_ GOSSAMER_GUARDED_BY(mutex_);  // And so do these.
  std::uint64_t deals_ GOSSAMER_GUARDED_BY(mutex_) = 0;
  bool has_dealt_ GOSSAMER_GUARDED_BY(mutex_) = false;  // A job was started, and its rows have not been taken.
  bool has_finished_ GOSSAMER_GUARDED_BY(mutex_) = false;
};

}  // namespace gossamer
