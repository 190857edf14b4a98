// Rounding of scaled values to small integers, one vector at a time. Included once per instruction set
// (hwy/foreach_target.h), hence the guard that toggles.
#if defined(GOSSAMER_LEVELS_INL) == defined(HWY_TARGET_TOGGLE)
#ifdef GOSSAMER_LEVELS_INL
#undef GOSSAMER_LEVELS_INL
#else
#define GOSSAMER_LEVELS_INL
#endif

#include <hwy/cache_control.h>
#include <hwy/highway.h>

#include <bit>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <span>

#include "compress/kernels/lanes-inl.hpp"
#include "compress/kernels/levels.hpp"
#include "compress/kernels/rounding-inl.hpp"

HWY_BEFORE_NAMESPACE();
namespace gossamer::kernels::HWY_NAMESPACE {

using F32 = hn::ScalableTag<float>;
using I32 = hn::Rebind<std::int32_t, F32>;
using U32 = hn::Rebind<std::uint32_t, F32>;
using U8 = hn::Rebind<std::uint8_t, F32>;

/// Values in units of the scale, clamped to the rule's range.
template <bool kLift>
HWY_INLINE hn::Vec<F32> in_steps(const float* from, const LevelRule& rule) {
  const F32 d;
  auto values = hn::LoadU(d, from);
  if constexpr (kLift) values = hn::Mul(values, hn::Set(d, rule.scale.lift));
  values = hn::Mul(values, hn::Set(d, rule.scale.inverse));
  return hn::Min(hn::Max(values, hn::Set(d, rule.low)), hn::Set(d, rule.high));
}

/// The digits of rounded values, whose low bytes hold the integers.
HWY_INLINE hn::Vec<U8> digits_of(hn::Vec<U32> rounded, const LevelRule& rule) {
  return hn::TruncateTo(U8(), hn::Add(rounded, hn::Set(U32(), rule.bias)));
}

/// Adding 1.5 · 2^23 leaves the nearest integer, ties to even, in the low bits: cheaper than a checked conversion.
HWY_INLINE hn::Vec<U32> nearest(hn::Vec<F32> values) {
  return hn::BitCast(U32(), hn::Add(values, hn::Set(F32(), 0x1.8p23F)));
}

struct Nearest {
  HWY_INLINE hn::Vec<U32> operator()(hn::Vec<F32> values) const { return nearest(values); }
};

template <bool kLift, class Round>
HWY_INLINE void quantise_lifted(std::span<const float> in, const LevelRule& rule, const Round& round,
                                std::uint8_t* digits) {
  const F32 d;
  const std::size_t step = hn::Lanes(d);
  std::size_t i = 0;
  for (; i + step <= in.size(); i += step) {
    hwy::Prefetch(in.data() + i + kPrefetchFloats);
    hn::StoreU(digits_of(round(in_steps<kLift>(in.data() + i, rule)), rule), U8(), digits + i);
  }
  if (i == in.size()) return;
  HWY_ALIGN float tail[hn::MaxLanes(d)] = {};
  HWY_ALIGN std::uint8_t tail_digits[hn::MaxLanes(d)];
  std::memcpy(tail, in.data() + i, (in.size() - i) * sizeof(float));
  hn::StoreU(digits_of(round(in_steps<kLift>(tail, rule)), rule), U8(), tail_digits);
  std::memcpy(digits + i, tail_digits, in.size() - i);
}

template <class Round>
HWY_INLINE void quantise(std::span<const float> in, const LevelRule& rule, const Round& round, std::uint8_t* digits) {
  if (rule.scale.lift == 1.0F) {
    quantise_lifted<false>(in, rule, round, digits);
  } else {
    quantise_lifted<true>(in, rule, round, digits);
  }
}

/// The level below each value, the gap to the level above, and the value's distance `rest` from the level below. A
/// value with the uniform random number u is rounded up if u · gap < rest.
struct Cell {
  hn::Vec<F32>& below;
  hn::Vec<F32>& gap;
  hn::Vec<F32>& rest;
  HWY_INLINE hn::Mask<F32> goes_up(hn::Vec<F32> uniform) const { return hn::Lt(hn::Mul(uniform, gap), rest); }
};

/// The levels of round_to(): find() finds the levels around a value, integer() the code of a level. Here every integer
/// is a level. Exact, where floor(x + u) would round.
struct Integers {
  HWY_INLINE void find(hn::Vec<F32> value, const Cell& cell) const {
    cell.below = hn::Floor(value);
    cell.gap = hn::Set(F32(), 1.0F);
    cell.rest = hn::Sub(value, cell.below);
  }
  HWY_INLINE hn::Vec<F32> integer(hn::Vec<F32> level, hn::Vec<F32>) const { return level; }
};

constexpr unsigned kLowerBits = 16;  // with the upper 8 bits as many as a float's mantissa has

/// Rounds a vector by the upper random bits and stores its digits. Returns a bit for each value that went up but that
/// the lower random bits may still send down.
template <bool kLift, class Levels>
HWY_INLINE std::uint64_t round_vector(const float* from, hn::Vec<F32> uniform, const LevelRule& rule,
                                      const Levels& levels, std::uint8_t* digits) {
  const F32 d;
  const auto values = in_steps<kLift>(from, rule);
  auto below = values;
  auto gap = values;
  auto rest = values;
  const Cell cell{below, gap, rest};
  levels.find(values, cell);
  const auto up = cell.goes_up(uniform);
  const auto surely = cell.goes_up(hn::Add(uniform, hn::Set(d, kUpperStep)));
  const auto level = hn::Add(cell.below, hn::IfThenElseZero(up, cell.gap));
  hn::StoreU(digits_of(nearest(levels.integer(level, values)), rule), U8(), digits);
  return mask_bits(d, hn::AndNot(surely, up));
}

template <bool kLift, class Levels>
HWY_INLINE void round_word(const RoundingBatch& batch, const float* from, const LevelRule& rule, const Levels& levels,
                           std::uint8_t* digits) {
  const F32 d;
  const std::size_t step = hn::Lanes(d);
  std::uint64_t open = 0;
  for (std::size_t i = 0; i < kRoundingWord; i += step) {
    open |= round_vector<kLift>(from + i, upper_uniforms(batch.upper + i), rule, levels, digits + i) << i;
  }
  for (; HWY_UNLIKELY(open != 0); open &= open - 1) {
    const auto at = static_cast<std::size_t>(std::countr_zero(open));
    const std::size_t i = at - at % step;
    const auto lower = hn::Set(d, static_cast<float>(batch.lower(at, kLowerBits)) * 0x1p-24F);
    const auto uniform = hn::Add(upper_uniforms(batch.upper + i), lower);
    HWY_ALIGN std::uint8_t redone[hn::MaxLanes(d)];
    static_cast<void>(round_vector<kLift>(from + i, uniform, rule, levels, redone));
    digits[at] = redone[at - i];
  }
}

template <bool kLift, class Levels>
HWY_INLINE void round_lifted(const RoundingSource& source, const LevelRule& rule, const Levels& levels,
                             std::uint8_t* digits) {
  for_each_rounding(source, [&](const RoundingBatch& batch) HWY_ATTR {
    if (batch.count == kRoundingWord) {
      round_word<kLift>(batch, batch.values(), rule, levels, digits + batch.at);
      return;
    }
    HWY_ALIGN float tail[kRoundingWord] = {};
    HWY_ALIGN std::uint8_t tail_digits[kRoundingWord];
    std::memcpy(tail, batch.values(), batch.count * sizeof(float));
    round_word<kLift>(batch, tail, rule, levels, tail_digits);
    std::memcpy(digits + batch.at, tail_digits, batch.count);
  });
}

/// Rounds each value to the level below or above, at random and without bias.
template <class Levels>
HWY_INLINE void round_to(const Levels& levels, const RoundingSource& source, const LevelRule& rule,
                         std::uint8_t* digits) {
  if (rule.scale.lift == 1.0F) {
    round_lifted<false>(source, rule, levels, digits);
  } else {
    round_lifted<true>(source, rule, levels, digits);
  }
}

}  // namespace gossamer::kernels::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#endif
