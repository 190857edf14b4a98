#pragma once

#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "lib/collectives/call_header.hpp"
#include "lib/host/cache_ranks.hpp"
#include "lib/host/common_slots.hpp"
#include "lib/plan/levels/group_sum.hpp"

namespace gossamer {

/// The sums of a tensor in host memory over ranks of one host, on their board: every rank fills its slots in turn, step
/// by step, with what the others need, and they read it where it lies. If the data of all ranks are in memory from
/// goss_alloc, each rank instead sums its share of them right there, and writes the result into all of them.
///
/// Where ranks sum by cache (HostGroup::caches), a rank and its *counterparts*, one in each cache, first sum their
/// shares over the ranks of their own caches. Each then sums its share over its counterparts, gets their sums, and the
/// ranks of each cache read all sums from each other. With ranks 0 and 1 on one cache and 2 and 3 on another, 0 and 2
/// are counterparts: rank 0 adds shares 0 and 2 over ranks 0 and 1, rank 2 adds them over 2 and 3. Then rank 0 adds the
/// two sums of share 0, and rank 2 those of share 2. They get each other's result, and rank 1 reads both from rank 0.
/// The sums of a cache are float32 for types of 16 bits, which so are rounded only once. See also CacheRanks.
class MemorySum final : public GroupSum {
 public:
  /// A board needs slots of this size for so many shares, of which none has more than `longest` bytes.
  static std::size_t slot_bytes(std::size_t shares, std::size_t longest = SIZE_MAX / 2) noexcept;
  static std::size_t slot_bytes_for_shards(std::size_t ranks, std::size_t longest) noexcept;
  /// Each rank sums so many bytes by itself, if they fit behind its record on the board.
  static std::size_t most_summed_by_all(const HostGroup& group) noexcept;
  /// Of each rank on that board.
  static std::size_t slots(const HostGroup& group) noexcept;

  MemorySum(std::shared_ptr<HostBoard> board, const Shares& shares);
  /// Every rank of the host gets a share, which set_shares() names before each prepare() and each all_gather().
  MemorySum(const std::shared_ptr<HostBoard>& board, DType dtype);
  /// `shares` has a range of the data for each place. The ranges may lie anywhere, and the data are only read.
  void set_shares(std::span<const ElementRange> shares) noexcept;

  Task prepare(Call& call, const std::byte* data) override;
  Task reduce_scatter(Call& call, const std::byte* data, std::byte* share, bool mean) override;
  /// The same with the sum times `scale`.
  Task reduce_scatter(Call& call, const std::byte* data, std::byte* share, double scale);
  Task all_gather(Call& call, const std::byte* share, std::byte* data, bool finite) override;
  /// Both at once: `data` becomes the sum times `scale`. `check`: a sum that is not finite makes all ranks throw
  /// `numeric`. Adds traffic() to the call's.
  Task all_reduce(Call& call, std::byte* data, double scale, bool check);

  /// Whether the tensor is so small that its time is that of the waits.
  [[nodiscard]] bool summed_by_all() const noexcept { return is_short_; }
  /// A whole all-reduce of such a small tensor, with the comparison of the headers, that needs no engine. Returns false
  /// if a rank is late or has another header. The call must then be made in the usual way. Sets the call's traffic and
  /// time.
  bool try_at_once(Call& call, const CallHeader& header, MutableBytes data, double scale, bool& is_finite);

  /// Whether the sums of this rank's share were finite in the last reduce_scatter().
  [[nodiscard]] bool is_finite() const noexcept { return finite_; }
  /// Bytes that the last call has written for the other ranks, and read from them.
  [[nodiscard]] Traffic traffic() const noexcept;

 private:
  using Places = HostBoard::Places;

  MemorySum(std::shared_ptr<HostBoard> board, const Shares& shares, bool has_own_cuts);

  enum class Awaited { all, cache, counterparts };
  /// What a rank does with each step of a call, once the awaited ranks have ended the stage before.
  struct Stage {
    void (MemorySum::*work)(std::size_t step);
    double TimeSplit::*clock;  ///< the part of the call's time to which it counts
    Awaited awaited = Awaited::all;
  };
  [[nodiscard]] Places places_of(Awaited awaited) const noexcept;
  using Stages = std::span<const Stage>;
  /// The stages of a kind of call: through the slots, and in place.
  struct Plan {
    std::string_view phase;
    Stages at_once;
    Stages by_cache;
    Stages in_place;
    Stages in_place_by_cache;
  };
  struct Plans;
  Task run(Call& call, const Plan& plan);

  [[nodiscard]] std::size_t ranks() const noexcept { return board_->group().ranks.size; }
  [[nodiscard]] std::size_t own() const noexcept { return board_->group().ranks.digit; }
  [[nodiscard]] bool by_cache() const noexcept { return board_->group().caches.size() > 1; }
  /// Whether the sums of a cache are floats, and the values are not.
  [[nodiscard]] bool widens() const noexcept { return by_cache() && size_of(share().dtype) == 2; }
  /// Where the rank's share begins in a tensor's values.
  [[nodiscard]] std::size_t offset_of(std::size_t place) const noexcept { return bytes_of(shares_[place].offset); }
  [[nodiscard]] std::size_t bytes_of_share(std::size_t place) const noexcept { return bytes_of(shares_[place].count); }

  /// Whether all sums are finite.
  bool sum_all(std::byte* data, double scale);

  /// To be called when the ranks have agreed, unless summed_by_all(): finds out whether all can sum in place.
  Task meet(Call& call);
  Task meet_in_turn(Call& call);
  /// After the last step of a reduce-scatter, an all-gather or an all-reduce.
  void pass_turn();
  Task all_reduce_by_shares(Call& call, bool check);
  /// Tells the other ranks whether the sums of this rank's share are finite, as far as they are known.
  void tell_finite(bool finite) noexcept;

  // Stages that go through the slots, which hold a part of each share.
  /// The part that the step moves of the share of the rank at `sharer`, in the slot of the rank at `place`.
  [[nodiscard]] MutableBytes part_in_slot(std::size_t place, std::size_t sharer, std::size_t step) const noexcept;
  /// The sums of this part, in the slot into which the rank at `writer` puts its sums.
  [[nodiscard]] MutableBytes sums_in_slot(std::size_t writer, std::size_t sharer, std::size_t step) const noexcept {
    return part_in_slot(places_.slot_of_sums[writer], sharer, step);
  }
  /// Where this part begins in a tensor's values.
  [[nodiscard]] std::size_t offset_of(std::size_t sharer, std::size_t step) const noexcept {
    return offset_of(sharer) + bytes_of(step * part_elements_);
  }
  /// Calls work(place, sharer) for each share that has elements: `sharer` is the rank that gets the share, `place` its
  /// summer in this rank's cache.
  template <typename Work>
  void for_each_share(const Work& work) const;
  /// `readers`: the ranks that may still read what was in the slot.
  Task write_first_step(Call& call, Places readers);
  /// summands_ become the values of this rank's cache for the share.
  void collect_values(std::size_t sharer, std::size_t step);
  /// The sum of summands_ goes to this rank's share and, if the whole sum is wanted, into a slot.
  void sum_to_share(double scale, std::size_t step);
  void write_values(std::size_t step);
  void sum_share(std::size_t step);
  void sum_in_cache(std::size_t step);
  void sum_over_caches(std::size_t step);
  void sum_widened_over_caches(std::size_t step);
  void write_sum(std::size_t step);
  void fetch_sums(std::size_t step);
  void read_sums(std::size_t step);
  void read_shares(std::size_t step);
  void copy(Bytes values, std::byte* to) const noexcept;

  // Stages in place, that is in arrays_, where each share is a single step.
  void sum_share_in_place(std::size_t step);
  void sum_in_place_in_cache(std::size_t step);
  void sum_in_place_over_caches(std::size_t step);
  void put_sum(std::size_t step);
  void spread_sums(std::size_t step);
  void settle(std::size_t /*step*/) {}
  /// `out` becomes the sum of a share over the arrays of `from`, and so does the share in the arrays of `also`. Returns
  /// whether it is finite.
  bool sum_arrays(Places from, std::size_t sharer, double scale, std::byte* out, std::span<const std::size_t> also);

  std::shared_ptr<HostBoard> board_;
  CommonSlots* common_;  // It may be null.
  HostBoard& slots_;     // The steps take place on this board, which is board_ or that of common_.
  CacheRanks places_;
  bool has_own_cuts_;                 // The constructor has cut a tensor into shares.
  bool is_short_ = false;             // See summed_by_all().
  std::vector<std::size_t> parts_;    // By place: a slot has the part of that rank's share at this offset.
  std::size_t part_elements_;         // of each share in a slot
  std::vector<ElementRange> shares_;  // by place
  std::size_t count_ = 0;             // of all shares
  std::size_t steps_ = 1;             // as many as the longest share needs

  // Of the present call:
  struct Values {
    const std::byte* in = nullptr;
    std::byte* share = nullptr;  ///< of the sum
    std::byte* sum = nullptr;    ///< null: not all of it is wanted yet
    double scale = 1;
  };
  Values values_;
  bool shown_ = false;                      // the others can read this rank's data where they are
  std::span<std::byte* const> arrays_;      // the data of all ranks, by place; empty: the call goes through the slots
  bool finite_ = true;                      // the sums of this rank's share so far
  std::vector<float> widened_;              // It has room for a part if widens().
  std::vector<const std::byte*> summands_;  // while they are added
};

}  // namespace gossamer
