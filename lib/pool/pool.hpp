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
/// One thread at a time may call the functions, which throw Error.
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

  /// Throws `argument` if so many further rows cannot wait for the next deal.
  void expect_room(std::size_t count) const;
  /// Adds all rows, or none.
  void add(Bytes rows);
  void draw(MutableBytes rows);

  void deal();
  /// Returns the slot for which the caller must wait, or null if the pool waits by itself.
  TensorSlot* start_deal();

  void finish();
  /// Throws `argument` if the pool is no stream. `call` names the function that needs one.
  [[nodiscard]] PoolStream& stream(std::string_view call);
  [[nodiscard]] bool is_stream() const noexcept { return spec_.is_stream; }
  [[nodiscard]] const QueueWatch& queue_watch() const noexcept { return queue_watch_; }

  /// Returns the header that save() would write.
  [[nodiscard]] SavedPool::Header header();
  void save(MutableBytes out);
  /// Collective. `states` is called once, and its error is reported to all ranks.
  void load(FunctionRef<Bytes()> states);

 private:
  /// Such a rank needs nothing from a deal, so the progress thread makes the deals.
  [[nodiscard]] bool only_gives() const noexcept { return spec_.capacity == 0 && comm_.team().config.progress_thread; }
  void add_in_lock_step(Bytes rows);
  void deal_in_lock_step();
  void deal_in_stream();
  void keep(RowQueue& arrived);
  void wait_for_room();
  void queue_deal(Communicator::Form form);
  Task make_queued_deals(Call& call);
  void take_arrived();
  void wait_for_deals();
  void reset(std::uint64_t deals);
  void restore(const SavedPool& own);
  void redistribute(std::span<const SavedPool> states, const LoadedPools& all);

  Communicator& comm_;
  PoolSpec spec_;
  std::optional<Reservoir> reservoir_;
  std::optional<AllToAll> all_to_all_;
  std::optional<SendBuffers> added_;  // These rows wait for the next deal.
  DealQueue queue_;
  std::uint64_t deals_ = 0;
  TensorSlot* slot_ = nullptr;
  bool has_dealt_ = false;  // A job was started, and its rows have not been taken.
  QueueWatch queue_watch_{comm_.team().log};

  // Only a stream has the next members.
  std::optional<RowQueue> added_to_stream_;  // These rows wait for the next deal.
  std::optional<RowQueue> given_;            // A deal is moving these rows into the stream's queue.
  std::optional<PoolStream> stream_;
  bool has_finished_ = false;
};

}  // namespace gossamer
