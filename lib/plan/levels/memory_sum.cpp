#include "lib/plan/levels/memory_sum.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <cmath>
#include <utility>

#include "base/threads.hpp"
#include "compress/kernels/kernels.hpp"
#include "lib/engine/buffer.hpp"
#include "lib/engine/data_error.hpp"

namespace gossamer {
namespace {

// Bytes of tensors that every rank sums by itself, and that it reads for that.
constexpr std::size_t kSummedByAll = 8 * 1024;
constexpr std::size_t kSummedByBoth = 16 * 1024;  // Two ranks read no more that way than by shares.
constexpr std::size_t kReadAtMost = 128 * 1024;
constexpr std::size_t kLine = 64;
// Slots of many tensors are to stay in the caches, but a step must be worth its waits.
constexpr std::size_t kPartOfShare = 32 * 1024;
constexpr std::size_t kShortestSlot = 64 * 1024;
constexpr std::size_t kLongestSlot = 128 * 1024;
constexpr std::size_t kBlockBytes = 8 * 1024;    // So many sums stay in the first-level cache while they are copied.
constexpr std::size_t kPieceBytes = 256 * 1024;  // Threads share the sums in place in such pieces.

}  // namespace

// run() begins step i + 1 before it goes on with step i, so that nobody waits for the others' copies.
struct MemorySum::Plans {
  using M = MemorySum;
  static constexpr Stage kWrite{&M::write_values, &TimeSplit::encode};
  static constexpr Stage kSum{&M::sum_share, &TimeSplit::reduce};
  static constexpr Stage kSumInCache{&M::sum_in_cache, &TimeSplit::reduce, Awaited::cache};
  static constexpr Stage kSumOverCaches{&M::sum_over_caches, &TimeSplit::reduce, Awaited::counterparts};
  static constexpr Stage kWriteSum{&M::write_sum, &TimeSplit::decode};
  static constexpr Stage kFetch{&M::fetch_sums, &TimeSplit::decode, Awaited::counterparts};
  static constexpr Stage kRead{&M::read_sums, &TimeSplit::decode, Awaited::cache};
  static constexpr Stage kReadShares{&M::read_shares, &TimeSplit::decode, Awaited::cache};
  static constexpr std::array kAllReduce{kWrite, kSum, kRead};
  static constexpr std::array kAllReduceByCache{kWrite, kSumInCache, kSumOverCaches, kFetch, kRead};
  static constexpr std::array kReduceScatter{kWrite, kSum};
  static constexpr std::array kReduceScatterByCache{kWrite, kSumInCache, kSumOverCaches};
  static constexpr std::array kAllGather{kWriteSum, kReadShares};
  static constexpr std::array kAllGatherByCache{kWriteSum, kFetch, kReadShares};

  static constexpr Stage kSumInPlace{&M::sum_share_in_place, &TimeSplit::reduce};
  static constexpr Stage kSumInPlaceInCache{&M::sum_in_place_in_cache, &TimeSplit::reduce};
  static constexpr Stage kSumInPlaceOverCaches{&M::sum_in_place_over_caches, &TimeSplit::reduce, Awaited::counterparts};
  static constexpr Stage kPut{&M::put_sum, &TimeSplit::decode};
  static constexpr Stage kSpread{&M::spread_sums, &TimeSplit::decode, Awaited::counterparts};
  static constexpr Stage kSettle{&M::settle, &TimeSplit::decode};
  static constexpr std::array kAllReduceInPlace{kSumInPlace, kSettle};
  static constexpr std::array kAllReduceInPlaceByCache{kSumInPlaceInCache, kSumInPlaceOverCaches, kSpread, kSettle};
  static constexpr std::array kReduceScatterInPlace{kSumInPlace};
  static constexpr std::array kReduceScatterInPlaceByCache{kSumInPlaceInCache, kSumInPlaceOverCaches};
  static constexpr std::array kAllGatherInPlace{kPut, kSpread, kSettle};

  static constexpr Plan all_reduce{"all-reduce in shared memory", kAllReduce, kAllReduceByCache, kAllReduceInPlace,
                                   kAllReduceInPlaceByCache};
  static constexpr Plan reduce_scatter{"reduce-scatter in shared memory", kReduceScatter, kReduceScatterByCache,
                                       kReduceScatterInPlace, kReduceScatterInPlaceByCache};
  static constexpr Plan all_gather{"all-gather in shared memory", kAllGather, kAllGatherByCache, kAllGatherInPlace,
                                   kAllGatherInPlace};
  static_assert(kAllReduceByCache.size() <= HostBoard::kStages);
};

std::size_t MemorySum::slot_bytes(std::size_t shares, std::size_t longest) noexcept {
  const std::size_t most = std::clamp(shares * kPartOfShare, kShortestSlot, kLongestSlot) / kLine / shares;
  return shares * kLine * std::max<std::size_t>(std::min((longest + kLine - 1) / kLine, most), 1);
}

/// An all-gather fills only one part of each slot, so these slots are longer.
std::size_t MemorySum::slot_bytes_for_shards(std::size_t ranks, std::size_t longest) noexcept {
  return std::max(slot_bytes(ranks, longest),
                  ranks * std::min(Slots::room_for(longest), 2 * kLongestSlot / ranks / kLine * kLine));
}

std::size_t MemorySum::slots(const HostGroup& group) noexcept {
  return group.caches.size() > 1 ? Plans::kAllReduceByCache.size() : Plans::kAllReduce.size();
}

MemorySum::MemorySum(std::shared_ptr<HostBoard> board, const Shares& shares, bool has_own_cuts)
    : GroupSum(shares, board->group().ranks.digit),
      board_(std::move(board)),
      common_(board_->common_slots()),
      slots_(common_ != nullptr ? common_->board() : *board_),
      places_(board_->group()),
      has_own_cuts_(has_own_cuts),
      shares_(ranks()) {
  const std::size_t part_bytes = slots_.slot_bytes() / shares.count() / kLine * kLine;
  part_elements_ = part_bytes / (widens() ? sizeof(float) : size_of(share().dtype));
  for (std::size_t place = 0; place < ranks(); ++place) {
    parts_.push_back(std::min(shares.number(place), shares.count() - 1) * part_bytes);
  }
  if (widens()) widened_.resize(part_elements_);
  summands_.reserve(ranks());
}

MemorySum::MemorySum(std::shared_ptr<HostBoard> board, const Shares& shares)
    : MemorySum(std::move(board), shares, true) {
  std::vector<ElementRange> ranges;
  for (std::size_t place = 0; place < ranks(); ++place) ranges.push_back(shares.range(place));
  set_shares(ranges);
  is_short_ = !board_->group().sums_in_records() &&
              bytes_of(count_) <= std::min(most_summed_by_all(board_->group()), board_->most_values_with_record());
}

MemorySum::MemorySum(const std::shared_ptr<HostBoard>& board, DType dtype)
    : MemorySum(board, Shares({dtype, {0}}, board->group().ranks.size), false) {}

void MemorySum::set_shares(std::span<const ElementRange> shares) noexcept {
  std::ranges::copy(shares, shares_.begin());
  count_ = 0;
  steps_ = 1;
  for (const ElementRange& share : shares) {
    count_ += share.count;
    if (share.count > steps_ * part_elements_) steps_ = (share.count + part_elements_ - 1) / part_elements_;
  }
}

std::size_t MemorySum::most_summed_by_all(const HostGroup& group) noexcept {
  if (group.sums_in_records()) return 0;
  return group.ranks.size == 2 ? kSummedByBoth : std::min(kSummedByAll, kReadAtMost / group.ranks.size);
}

Task MemorySum::prepare(Call& call, const std::byte* data) {
  if (common_ == nullptr || summed_by_all()) board_->begin_call();
  values_ = {.in = data};
  arrays_ = {};
  if (summed_by_all()) {
    board_->show_with_record({data, bytes_of(count_)});
    return {};
  }
  shown_ = has_own_cuts_ && !widens() && board_->show(data, bytes_of(count_));
  // Calls without a tensor share a board: in the last one all ranks may have read this slot.
  return shown_ || common_ != nullptr ? Task() : write_first_step(call, board_->all());
}

Task MemorySum::meet(Call& call) {
  finite_ = true;
  if (shown_) arrays_ = board_->find_data(values_.in);
  if (common_ != nullptr) return meet_in_turn(call);
  return shown_ && arrays_.empty() ? write_first_step(call, places_.readers) : Task();
}

Task MemorySum::meet_in_turn(Call& call) {
  co_await common_->take_turn(call, *board_);
  if (arrays_.empty()) co_await write_first_step(call, places_.readers);
}

void MemorySum::pass_turn() {
  if (common_ != nullptr) common_->pass_turn();
}

HostBoard::Places MemorySum::places_of(Awaited awaited) const noexcept {
  switch (awaited) {
    case Awaited::cache:
      return places_.cache;
    case Awaited::counterparts:
      return places_.counterparts;
    default:
      return board_->all();
  }
}

Task MemorySum::run(Call& call, const Plan& plan) {
  const bool in_place = !arrays_.empty();
  const Stages stages =
      in_place ? (by_cache() ? plan.in_place_by_cache : plan.in_place) : (by_cache() ? plan.by_cache : plan.at_once);
  const std::size_t steps = in_place ? 1 : steps_;
  // In the slots, the first stage of the first step has ended before.
  for (std::size_t turn = in_place ? 0 : 1; turn + 1 < steps + stages.size(); ++turn) {
    call.at(plan.phase, turn, steps + stages.size() - 1);
    for (std::size_t i = 0; i < stages.size() && i <= turn; ++i) {
      const std::size_t step = turn - i;
      if (step >= steps) continue;
      const Stage& stage = stages[i];
      if (i == 0) {
        co_await slots_.begin_step(call, step, places_.readers);
      } else {
        co_await slots_.reach(call, i - 1, step, places_of(stage.awaited));
      }
      {
        const Stopwatch watch(call.time.*stage.clock);
        (this->*stage.work)(step);
      }
      if (!board_->are_reads_valid()) co_await slots_.await_failure(call);
      slots_.end_stage(i + 1 < stages.size() ? i : HostBoard::kLast, step);
    }
  }
  slots_.end_call(steps);
  pass_turn();
}

Task MemorySum::reduce_scatter(Call& call, const std::byte* data, std::byte* share, bool mean) {
  return reduce_scatter(call, data, share, mean ? 1 / static_cast<double>(ranks()) : 1.0);
}

Task MemorySum::reduce_scatter(Call& call, const std::byte* data, std::byte* share, double scale) {
  co_await meet(call);
  if (!arrays_.empty() && by_cache() && share != data + offset_of(own())) {
    arrays_ = {};  // the sums of the caches would overwrite data that must stay as they are if the call is refused
    co_await write_first_step(call, places_.readers);
  }
  values_ = {.in = data, .share = share, .scale = scale};
  co_await run(call, Plans::reduce_scatter);
}

Task MemorySum::all_gather(Call& call, const std::byte* share, std::byte* data, bool finite) {
  if (!has_own_cuts_) board_->begin_call();  // No reduce-scatter has begun this call.
  values_ = {.in = share, .sum = data};
  finite_ = true;  // whatever reduce_scatter() has found: nonfinite=pass lets NaN through
  const bool in_place = !arrays_.empty();
  if (common_ != nullptr) co_await common_->take_turn(call, *board_);
  // All ranks hear of a sum that is not finite before any of them changes its data.
  call.at("check of the sums in shared memory", 0, 1);
  co_await slots_.begin_step(call, 0, places_.readers);
  if (!in_place) write_sum(0);
  tell_finite(finite);
  slots_.end_stage(0, 0);
  co_await slots_.reach(call, 0, 0, board_->all());
  const bool all_finite = board_->all_finite();
  if (in_place || !all_finite) {
    slots_.end_stage(HostBoard::kLast, 0);
    slots_.end_call(1);
  }
  if (!all_finite) {
    pass_turn();
    fail_for_sum(call.name());
  }
  co_await run(call, Plans::all_gather);
}

Task MemorySum::all_reduce(Call& call, std::byte* data, double scale, bool check) {
  values_ = {.in = data, .share = data + offset_of(own()), .sum = data, .scale = scale};
  if (!summed_by_all()) return all_reduce_by_shares(call, check);
  call.traffic += traffic();
  const bool finite = sum_all(data, scale);  // in less time than it takes to read the clock
  board_->end_call(0);
  if (check && !finite) fail_for_sum(call.name());
  return {};
}

Task MemorySum::all_reduce_by_shares(Call& call, bool check) {
  co_await meet(call);
  call.traffic += traffic();
  co_await run(call, Plans::all_reduce);
  if (check && !board_->all_finite()) fail_for_sum(call.name());
}

Traffic MemorySum::traffic() const noexcept {
  const std::size_t all = bytes_of(count_);
  if (summed_by_all()) return {all, (ranks() - 1) * all};
  const std::size_t own_share = bytes_of_share(own());
  std::size_t in_cache = 0;  // the shares that this rank sums over its cache
  for (const std::size_t sharer : places_.summed) in_cache += bytes_of_share(sharer);
  const std::size_t summed = (places_.cache.size() - 1) * in_cache + (places_.summers.size() - 1) * own_share;
  const std::size_t theirs = in_cache - own_share;  // first their sums over this cache, then those over all caches
  if (!arrays_.empty()) return {theirs + (places_.cache.size() - 1) * in_cache, summed + theirs};
  return {all + theirs, summed + all - own_share};
}

void MemorySum::tell_finite(bool finite) noexcept {
  finite_ = finite_ && finite;
  board_->progress(own()).finite.store(finite_ ? 1 : 0, std::memory_order_relaxed);
}

// ---- Small tensors -------------------------------------------------------------------------------------------------

bool MemorySum::try_at_once(Call& call, const CallHeader& header, MutableBytes data, double scale, bool& is_finite) {
  if (!summed_by_all() || board_->has_begun()) return false;
  const Bytes mine = std::as_bytes(std::span(&header, 1));
  const auto is_same = [&](Bytes theirs) { return is_same_but_rank(theirs, mine); };
  call.time = {};
  if (!board_->try_to_gather(mine, data, is_same, call.time.total)) return false;
  is_finite = sum_all(data.data(), scale);
  call.traffic = traffic();
  return true;
}

/// When the ranks have agreed, all have written. The result is the same on all, since all add in the same order.
bool MemorySum::sum_all(std::byte* data, double scale) {
  const std::size_t bytes = bytes_of(count_);
  summands_.resize(ranks());
  for (std::size_t place = 0; place < ranks(); ++place) summands_[place] = board_->values_with_record(place, bytes);
  summands_[own()] = data;  // The copy on the board has moved to the other ranks' caches.
  return kernels::sum(share().dtype, summands_, scale, {data, bytes}, nullptr);
}

// ---- Through the slots ---------------------------------------------------------------------------------------------

MutableBytes MemorySum::part_in_slot(std::size_t place, std::size_t sharer, std::size_t step) const noexcept {
  const std::size_t before = bytes_of(step * part_elements_);
  const std::size_t all = bytes_of_share(sharer);
  const std::size_t size = std::min(all - std::min(all, before), bytes_of(part_elements_));
  return {slots_.slot(place, step) + parts_[sharer], size};
}

template <typename Work>
void MemorySum::for_each_share(const Work& work) const {
  for (std::size_t sharer = 0; sharer < shares_.size(); ++sharer) {
    if (shares_[sharer].count > 0) work(places_.summer[sharer], sharer);
  }
}

Task MemorySum::write_first_step(Call& call, Places readers) {
  co_await slots_.begin_step(call, 0, readers);
  const Stopwatch watch(call.time.encode);
  write_values(0);
  slots_.end_stage(0, 0);
}

void MemorySum::write_values(std::size_t step) {
  for_each_share([&](std::size_t place, std::size_t sharer) {
    if (place == own()) return;  // This rank sums it, and has its own values.
    const MutableBytes theirs = part_in_slot(own(), sharer, step);
    kernels::copy({values_.in + offset_of(sharer, step), theirs.size()}, theirs.data());
  });
}

void MemorySum::collect_values(std::size_t sharer, std::size_t step) {
  summands_.clear();
  for (const std::size_t place : places_.cache) {
    summands_.push_back(place == own() ? values_.in + offset_of(sharer, step)
                                       : part_in_slot(place, sharer, step).data());
  }
}

void MemorySum::sum_to_share(double scale, std::size_t step) {
  const MutableBytes shown = sums_in_slot(own(), own(), step);
  const MutableBytes sums(values_.share + bytes_of(step * part_elements_), shown.size());
  tell_finite(kernels::sum(share().dtype, summands_, scale, sums, values_.sum != nullptr ? shown.data() : nullptr));
}

void MemorySum::sum_share(std::size_t step) {
  collect_values(own(), step);
  sum_to_share(values_.scale, step);
}

void MemorySum::sum_in_cache(std::size_t step) {
  for (const std::size_t sharer : places_.summed) {
    collect_values(sharer, step);
    const MutableBytes sums = sums_in_slot(own(), sharer, step);
    if (!widens()) {
      kernels::sum(share().dtype, summands_, values_.scale, sums, nullptr);
      continue;
    }
    const std::span<float> floats = std::span(widened_).first(sums.size() / size_of(share().dtype));
    std::ranges::fill(floats, 0.0F);
    for (const std::byte* const values : summands_) {
      kernels::add_widened(share().dtype, {values, sums.size()}, static_cast<float>(values_.scale), floats);
    }
    kernels::copy(std::as_bytes(floats), sums.data());
  }
}

void MemorySum::sum_over_caches(std::size_t step) {
  summands_.clear();
  for (const std::size_t place : places_.summers) summands_.push_back(sums_in_slot(place, own(), step).data());
  widens() ? sum_widened_over_caches(step) : sum_to_share(1, step);
}

void MemorySum::sum_widened_over_caches(std::size_t step) {
  const DType half = share().dtype;
  const MutableBytes shown = sums_in_slot(own(), own(), step);
  const MutableBytes sums(values_.share + bytes_of(step * part_elements_), shown.size());
  const std::span<float> floats = std::span(widened_).first(sums.size() / size_of(half));
  kernels::sum(DType::float32, summands_, 1, std::as_writable_bytes(floats), nullptr);
  // A sum beyond the type's range is infinite, and narrow() would keep it finite.
  const float beyond = half == DType::float16 ? 0x1.ffep15F : 0x1.ffp127F;
  for (float& each : floats) each = std::abs(each) >= beyond ? std::copysign(INFINITY, each) : each;
  kernels::narrow(half, floats, sums);
  if (values_.sum != nullptr) kernels::copy(sums, shown.data());
  tell_finite(kernels::all_finite(floats));
}

void MemorySum::write_sum(std::size_t step) {
  const MutableBytes sums = sums_in_slot(own(), own(), step);
  copy({values_.in + bytes_of(step * part_elements_), sums.size()}, sums.data());
}

void MemorySum::fetch_sums(std::size_t step) {
  for (const std::size_t sharer : places_.summed) {
    if (sharer == own()) continue;
    kernels::copy(sums_in_slot(sharer, sharer, step), sums_in_slot(own(), sharer, step).data());
  }
}

void MemorySum::read_sums(std::size_t step) {
  // Of two ranks, each is the only reader of the sums in its own slot, and writes its next values there.
  const bool claims = has_own_cuts_ && ranks() == 2 && !by_cache();
  for_each_share([&](std::size_t place, std::size_t sharer) {
    if (sharer == own()) return;
    const Bytes sums = sums_in_slot(place, sharer, step);
    std::byte* const to = values_.sum + offset_of(sharer, step);
    claims ? kernels::copy_and_claim(sums, to) : copy(sums, to);
  });
}

/// An all-gather has not summed this rank's share into the data. The share's part is still cached from write_sum().
void MemorySum::read_shares(std::size_t step) {
  if (values_.in != values_.sum + offset_of(own())) {
    copy({values_.in + bytes_of(step * part_elements_), part_in_slot(own(), own(), step).size()},
         values_.sum + offset_of(own(), step));
  }
  read_sums(step);
}

/// An all-gather of shards writes memory that it has not read. The C library then need not read it either, which saves
/// a tenth of the time; but see kernels::copy().
void MemorySum::copy(Bytes values, std::byte* to) const noexcept {
  constexpr std::size_t kPage = 4096;
  constexpr std::size_t kAlike = 128;
  const std::size_t apart = reinterpret_cast<std::uintptr_t>(to) - reinterpret_cast<std::uintptr_t>(values.data());
  if (has_own_cuts_ || (apart + kAlike) % kPage < 2 * kAlike) return kernels::copy(values, to);
  std::ranges::copy(values, to);
}

// ---- In place ------------------------------------------------------------------------------------------------------

// No two ranks write to the same place at a time. Where all ranks sum at once, each writes its own share in all arrays.
// By cache it writes its own share and those of its counterparts, but only in the arrays of its cache.
//
// Order of memory: the board's gather() puts the programs' writes to their arrays before the first stage. The ends of
// stages order the accesses of different stages. kSettle awaits all ranks, so their accesses happen before the call
// returns. After a reduce-scatter a rank touches only its own share, until all_gather() has awaited all ranks.
// A call that fails awaits nobody: see HostRanks::withdraw().

bool MemorySum::sum_arrays(Places from, std::size_t sharer, double scale, std::byte* out,
                           std::span<const std::size_t> also) {
  summands_.clear();
  for (const std::size_t place : from) summands_.push_back(arrays_[place]);
  // Order of memory: share_work() puts all stores to this flag before its return.
  std::atomic<bool> finite = true;
  in_pieces(bytes_of_share(sharer), kPieceBytes, [&](std::size_t first, std::size_t size) {
    for (std::size_t at = first; at < first + size; at += kBlockBytes) {
      const MutableBytes sum(out + at, std::min(kBlockBytes, first + size - at));
      const std::size_t in_array = offset_of(sharer) + at;
      std::byte* const second = also.empty() ? nullptr : arrays_[also.front()] + in_array;
      if (!kernels::sum(share().dtype, {summands_, in_array}, scale, sum, second)) finite = false;
      for (std::size_t i = 1; i < also.size(); ++i) kernels::copy(sum, arrays_[also[i]] + in_array);
    }
  });
  return finite;
}

void MemorySum::sum_share_in_place(std::size_t /*step*/) {
  const std::span<const std::size_t> also = values_.sum != nullptr ? places_.next : std::span<const std::size_t>();
  tell_finite(sum_arrays(places_.cache, own(), values_.scale, values_.share, also));
}

void MemorySum::sum_in_place_in_cache(std::size_t /*step*/) {
  for (const std::size_t sharer : places_.summed) {
    sum_arrays(places_.cache, sharer, values_.scale, arrays_[own()] + offset_of(sharer), {});
  }
}

void MemorySum::sum_in_place_over_caches(std::size_t /*step*/) {
  tell_finite(sum_arrays(places_.summers, own(), 1, values_.share, {}));
}

void MemorySum::put_sum(std::size_t /*step*/) {
  std::byte* const to = arrays_[own()] + offset_of(own());
  if (to != values_.in) kernels::copy({values_.in, bytes_of_share(own())}, to);
}

void MemorySum::spread_sums(std::size_t /*step*/) {
  for (const std::size_t sharer : places_.summed) {
    const std::byte* const from = arrays_[sharer] + offset_of(sharer);
    in_pieces(bytes_of_share(sharer), kPieceBytes, [&](std::size_t first, std::size_t size) {
      for (const std::size_t place : places_.cache) {
        std::byte* const to = arrays_[place] + offset_of(sharer);
        if (to != from) kernels::copy({from + first, size}, to + first);
      }
    });
  }
}

}  // namespace gossamer
