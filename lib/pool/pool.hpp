#pragma once

#include <optional>
#include <span>

#include "lib/communicator/communicator.hpp"
#include "lib/pool/all_to_all.hpp"
#include "lib/pool/deal_queue.hpp"
#include "lib/pool/reservoir.hpp"
#include "lib/pool/saved_pool.hpp"

namespace gossamer {

/// A goss_pool. A row goes from the send buffers, by an all-to-all, into the reservoir of some rank. The deals run as
/// calls on a tensor without elements, so their requests are like all others. One thread at a time may call the
/// functions, which throw Error.
class Pool {
 public:
  static constexpr std::size_t kMaxWaitingBytes = std::size_t{1} << 30;

  /// Collective. `number` tells the communicator's pools apart. `spec` is called once, and its error is reported to all
  /// ranks.
  Pool(Communicator& comm, std::uint32_t number, FunctionRef<PoolSpec()> spec);
  ~Pool();
  Pool(Pool&&) = delete;

  [[nodiscard]] Communicator& comm() const noexcept { return comm_; }
  [[nodiscard]] std::size_t row_bytes() const noexcept { return spec_.row_bytes; }
  [[nodiscard]] std::size_t size();

  /// Throws `argument` if so many further rows are too many for the next deal.
  void expect_room(std::size_t count) const;
  /// Adds all rows, or none.
  void add(Bytes rows);
  void draw(MutableBytes rows);

  void deal();
  /// Returns the slot for which the caller must wait, or null if the pool waits by itself.
  TensorSlot* start_deal();

  /// Returns the header that save() would write.
  [[nodiscard]] SavedPool::Header header();
  void save(MutableBytes out);
  /// Collective. `states` is called once, and its error is reported to all ranks.
  void load(FunctionRef<Bytes()> states);

 private:
  /// Such a rank needs nothing from a deal, so the progress thread makes the deals.
  [[nodiscard]] bool only_gives() const noexcept { return spec_.capacity == 0 && comm_.team().config.progress_thread; }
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
};

}  // namespace gossamer
