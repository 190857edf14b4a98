#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "compress/kernels/selector_kernels.cpp"
#include <hwy/foreach_target.h>
// After foreach_target.h, which includes this file again for every instruction set.
#include <hwy/cache_control.h>
#include <hwy/highway.h>

#include <algorithm>
#include <bit>

#include "compress/kernels/selector-inl.hpp"
#include "compress/kernels/selector_kernels.hpp"

HWY_BEFORE_NAMESPACE();
namespace gossamer::kernels::HWY_NAMESPACE {

// 2 KiB ahead: the hardware prefetchers alone leave a fifth of one core's memory bandwidth unused. Prefetches beyond
// the tensor's end do nothing.
HWY_INLINE hn::Vec<Keys> load_keys(const float* from) {
  const Keys d;
  hwy::Prefetch(from + 512);
  return hn::And(hn::BitCast(d, hn::LoadU(Floats(), from)), hn::Set(d, 0x7fffffff));
}

HWY_INLINE std::uint32_t key_of(float value) {
  return std::bit_cast<std::uint32_t>(value) & kMaxKey;
}

HWY_INLINE void bracket_vector(const float* from, std::uint32_t low, std::uint32_t high, BracketCount& count,
                               std::uint32_t* between) {
  const Keys d;
  const auto keys = load_keys(from);
  const auto lowest = hn::Set(d, static_cast<std::int32_t>(low));
  const auto highest = hn::Set(d, static_cast<std::int32_t>(high));
  const auto below_low = hn::Lt(keys, lowest);
  // Few vectors have a key to count: looking first is several times faster where compressing takes a table.
  if (HWY_LIKELY(hn::AllTrue(d, below_low))) return;
  const auto below_high = hn::Lt(keys, highest);
  const auto inside = hn::And(below_high, hn::Gt(keys, lowest));
  count.at_least_low += hn::Lanes(d) - hn::CountTrue(d, below_low);
  count.at_least_high += hn::Lanes(d) - hn::CountTrue(d, below_high);
  count.above_high += hn::CountTrue(d, hn::Gt(keys, highest));
  const auto packed = hn::Compress(hn::BitCast(Words(), keys), hn::RebindMask(Words(), inside));
  hn::StoreU(packed, Words(), between + count.between);
  count.between += hn::CountTrue(d, inside);
}

HWY_INLINE void bracket_block(std::span<const float> values, std::uint32_t low, std::uint32_t high, BracketCount& total,
                              std::uint32_t* between) {
  const std::size_t lanes = hn::Lanes(Keys());
  BracketCount count = total;  // a copy stays in registers
  std::size_t i = 0;
  for (; i + lanes <= values.size(); i += lanes) bracket_vector(values.data() + i, low, high, count, between);
  for (; i < values.size(); ++i) {
    const std::uint32_t key = key_of(values[i]);
    count.at_least_low += key >= low;
    count.at_least_high += key >= high;
    count.above_high += key > high;
    if (key > low && key < high) between[count.between++] = key;
  }
  total = count;
}

constexpr std::size_t kBracketBlock = 4096;

BracketCount count_bracket(std::span<const float> values, std::uint32_t low, std::uint32_t high,
                           std::span<std::uint32_t> between) {
  BracketCount count;
  for (std::size_t at = 0; at < values.size(); at += kBracketBlock) {
    const auto block = values.subspan(at, HWY_MIN(kBracketBlock, values.size() - at));
    if (count.between + block.size() + kStoreSlack > between.size()) {
      count.fits = false;
      break;
    }
    bracket_block(block, low, high, count, between.data());
  }
  return count;
}

std::size_t pick_above(std::span<const float> values, std::uint32_t above, std::uint32_t first_index,
                       std::uint32_t* indices, float* picked) {
  const Keys d;
  const std::size_t lanes = hn::Lanes(d);
  const auto bound = hn::Set(d, static_cast<std::int32_t>(above));
  std::size_t found = 0;
  std::size_t i = 0;
  for (; i + lanes <= values.size(); i += lanes) {
    const auto chosen = hn::Gt(load_keys(values.data() + i), bound);
    if (HWY_LIKELY(hn::AllFalse(d, chosen))) continue;
    found += store_picked(hn::LoadU(Floats(), values.data() + i), chosen, static_cast<std::uint32_t>(first_index + i),
                          indices + found, picked + found);
  }
  for (; i < values.size(); ++i) {
    if (key_of(values[i]) <= above) continue;
    indices[found] = static_cast<std::uint32_t>(first_index + i);
    picked[found++] = values[i];
  }
  return found;
}

constexpr std::size_t kMarksOfWord = 64;

/// Bit i of the result says whether the key of values[i] + added[i] is above `bound`.
HWY_INLINE std::uint64_t mark_sums_above(const float* values, const float* added, hn::Vec<Keys> bound) {
  constexpr std::size_t kFloatsOfLine = 16;
  const Keys d;
  const auto magnitude = hn::Set(d, static_cast<std::int32_t>(kMaxKey));
  for (std::size_t i = 0; i < kMarksOfWord; i += kFloatsOfLine) {
    hwy::Prefetch(values + i + kPrefetchFloats);
    hwy::Prefetch(added + i + kPrefetchFloats);
  }
  std::uint64_t marks = 0;
  for (std::size_t i = 0; i < kMarksOfWord; i += hn::Lanes(d)) {
    const auto sums = hn::Add(hn::LoadU(Floats(), values + i), hn::LoadU(Floats(), added + i));
    marks |= mask_bits(d, hn::Gt(hn::And(hn::BitCast(d, sums), magnitude), bound)) << i;
  }
  return marks;
}

PickedSums pick_sums_above(std::span<const float> values, std::span<const float> added, std::uint32_t above,
                           std::uint32_t first_index, const PickedEntries& out) {
  constexpr std::uint32_t kInfinity = 0x7f800000;
  above = std::min(above, kInfinity - 1);  // So every sum that is not finite is picked.
  const auto bound = hn::Set(Keys(), static_cast<std::int32_t>(above));
  std::size_t found = 0;
  std::size_t i = 0;
  for (; i + kMarksOfWord <= values.size(); i += kMarksOfWord) {
    std::uint64_t marks = mark_sums_above(values.data() + i, added.data() + i, bound);
    // A branch that the core mispredicts holds up the reading. Hardly any word has more than four marks.
    do {
      for (int turn = 0; turn < 4; ++turn, marks &= marks - 1) {
        out.indices[found] = static_cast<std::uint32_t>(i) + static_cast<std::uint32_t>(std::countr_zero(marks));
        found += marks != 0 ? 1 : 0;
      }
    } while (HWY_UNLIKELY(marks != 0));
  }
  for (; i < values.size(); ++i) {
    if (key_of(values[i] + added[i]) > above) out.indices[found++] = static_cast<std::uint32_t>(i);
  }
  bool finite = true;
  for (std::size_t j = 0; j < found; ++j) {
    out.values[j] = values[out.indices[j]] + added[out.indices[j]];
    out.indices[j] += first_index;
    finite &= key_of(out.values[j]) < kInfinity;
  }
  return {found, finite};
}

std::size_t end_of_nth_equal(std::span<const float> values, std::uint32_t key, std::size_t nth) {
  const Keys d;
  const std::size_t lanes = hn::Lanes(d);
  const auto wanted = hn::Set(d, static_cast<std::int32_t>(key));
  std::size_t i = 0;
  for (; i + lanes <= values.size(); i += lanes) {
    const std::size_t equal = hn::CountTrue(d, hn::Eq(load_keys(values.data() + i), wanted));
    if (equal >= nth) break;
    nth -= equal;
  }
  for (; i < values.size() && nth > 0; ++i) nth -= key_of(values[i]) == key;
  return i;
}

}  // namespace gossamer::kernels::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

namespace gossamer::kernels {

HWY_EXPORT(count_bracket);
HWY_EXPORT(pick_above);
HWY_EXPORT(pick_sums_above);
HWY_EXPORT(end_of_nth_equal);

BracketCount count_bracket(std::span<const float> values, std::uint32_t low, std::uint32_t high,
                           std::span<std::uint32_t> between) noexcept {
  return HWY_DYNAMIC_DISPATCH(count_bracket)(values, low, high, between);
}

std::size_t pick_above(std::span<const float> values, std::uint32_t above, std::uint32_t first_index,
                       std::uint32_t* indices, float* picked) noexcept {
  return HWY_DYNAMIC_DISPATCH(pick_above)(values, above, first_index, indices, picked);
}

PickedSums pick_sums_above(std::span<const float> values, std::span<const float> added, std::uint32_t above,
                           std::uint32_t first_index, const PickedEntries& out) noexcept {
  return HWY_DYNAMIC_DISPATCH(pick_sums_above)(values, added, above, first_index, out);
}

std::size_t end_of_nth_equal(std::span<const float> values, std::uint32_t key, std::size_t nth) noexcept {
  return HWY_DYNAMIC_DISPATCH(end_of_nth_equal)(values, key, nth);
}

}  // namespace gossamer::kernels

#endif
