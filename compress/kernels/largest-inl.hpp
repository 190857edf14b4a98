// The largest magnitude of a block. Included once per instruction set (hwy/foreach_target.h), hence the guard that
// toggles.
#if defined(GOSSAMER_LARGEST_INL) == defined(HWY_TARGET_TOGGLE)
#ifdef GOSSAMER_LARGEST_INL
#undef GOSSAMER_LARGEST_INL
#else
#define GOSSAMER_LARGEST_INL
#endif

#include <hwy/cache_control.h>
#include <hwy/highway.h>

#include <algorithm>
#include <bit>

#include "compress/kernels/lanes-inl.hpp"
#include "compress/kernels/levels-inl.hpp"

HWY_BEFORE_NAMESPACE();
namespace gossamer::kernels::HWY_NAMESPACE {

HWY_INLINE hn::Vec<I32> magnitude_bits(const float* from) {
  const F32 d;
  const I32 di;
  return hn::And(hn::BitCast(di, hn::LoadU(d, from)), hn::Set(di, 0x7fffffff));
}

/// The largest |x|. Without the sign, bit patterns order as the values do, with infinity and NaN on top: one integer
/// maximum finds the scale and anything that is not finite.
HWY_INLINE float largest(const float* values, std::size_t count) {
  const I32 di;
  const std::size_t step = hn::Lanes(di);
  auto max0 = hn::Zero(di);
  auto max1 = max0;
  std::size_t i = 0;
  for (; i + 2 * step <= count; i += 2 * step) {
    hwy::Prefetch(values + i + kPrefetchFloats);
    hwy::Prefetch(values + i + kPrefetchFloats + step);
    max0 = hn::Max(max0, magnitude_bits(values + i));
    max1 = hn::Max(max1, magnitude_bits(values + i + step));
  }
  for (; i + step <= count; i += step) max0 = hn::Max(max0, magnitude_bits(values + i));
  std::int32_t bits = hn::GetLane(hn::MaxOfLanes(di, hn::Max(max0, max1)));
  for (; i < count; ++i) bits = std::max(bits, std::bit_cast<std::int32_t>(values[i]) & 0x7fffffff);
  return std::bit_cast<float>(bits);
}

}  // namespace gossamer::kernels::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#endif
