#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "compress/kernels/sums.cpp"
#include <hwy/foreach_target.h>
// After foreach_target.h, which includes this file again for every instruction set.
#include <hwy/highway.h>

#include <algorithm>
#include <bit>

#include "base/prefetch.hpp"
#include "compress/kernels/finite-inl.hpp"
#include "compress/kernels/kernels.hpp"
#include "compress/kernels/lanes-inl.hpp"

// For builds that bypass cmake/floating_point.cmake.
#if defined(__FAST_MATH__) || (defined(__FINITE_MATH_ONLY__) && __FINITE_MATH_ONLY__)
#error "Gossamer needs exact rounding, and must find NaN: compile it without fast math"
#endif

HWY_BEFORE_NAMESPACE();
namespace gossamer::kernels::HWY_NAMESPACE {

void copy(Bytes in, std::byte* out) {
  const hn::ScalableTag<std::uint8_t> d;
  const std::size_t step = hn::Lanes(d);
  const auto* from = reinterpret_cast<const std::uint8_t*>(in.data());
  auto* to = reinterpret_cast<std::uint8_t*>(out);
  std::size_t at = 0;
  for (; at + 4 * step <= in.size(); at += 4 * step) {
    const auto a = hn::LoadU(d, from + at);
    const auto b = hn::LoadU(d, from + at + step);
    const auto c = hn::LoadU(d, from + at + 2 * step);
    const auto e = hn::LoadU(d, from + at + 3 * step);
    hn::StoreU(a, d, to + at);
    hn::StoreU(b, d, to + at + step);
    hn::StoreU(c, d, to + at + 2 * step);
    hn::StoreU(e, d, to + at + 3 * step);
  }
  if (at < in.size()) std::memcpy(to + at, from + at, in.size() - at);
}

// A core has about 16 lines on their way at a time. Half and four times this distance are as fast.
constexpr std::size_t kClaimAhead = 16 * kCacheLine;

void copy_and_claim(Bytes in, std::byte* out) {
  prefetch_for_writing(in.first(std::min(kClaimAhead, in.size())));
  std::size_t at = 0;
  for (; at + kClaimAhead < in.size(); at += kCacheLine) {
    prefetch_for_writing(in[at + kClaimAhead]);
    const hn::CappedTag<std::uint8_t, kCacheLine> d;
    for (std::size_t i = at; i < at + kCacheLine; i += hn::Lanes(d))
      hn::StoreU(hn::LoadU(d, reinterpret_cast<const std::uint8_t*>(&in[i])), d,
                 reinterpret_cast<std::uint8_t*>(out + i));
  }
  copy(in.subspan(at), out + at);
}

/// kKeepsEqual: where all summands are equal, the result is that value.
template <class Lanes, bool kKeepsEqual = false>
HWY_INLINE bool sum_of(Summands in, double scale, MutableBytes out, std::byte* also) {
  const typename Lanes::D d;
  using Value = typename Lanes::Value;
  const std::size_t step = hn::Lanes(d) * Lanes::kBytes;
  const auto factor = hn::Set(d, static_cast<Value>(scale));
  auto found = nothing_found(d);
  const std::byte* const* const from = in.arrays.data();
  const std::size_t count = in.arrays.size();
  const std::size_t first = in.first;
  const auto sum_by = [=, &factor](const auto& summand) HWY_ATTR {
    const auto leading = summand(0);
    auto last = leading;
    auto sum = hn::Mul(leading, factor);
    for (std::size_t i = 1; i < count; ++i) {
      last = summand(i);
      sum = hn::Add(sum, hn::Mul(last, factor));  // not fused: see the header
    }
    if constexpr (kKeepsEqual) {
      // Gradients are rarely equal unless they are zeros, and the sum of zeros is right.
      auto are_equal = hn::AndNot(hn::Eq(leading, hn::Zero(d)), hn::Eq(leading, last));
      if (HWY_LIKELY(hn::AllFalse(d, are_equal))) return sum;
      for (std::size_t i = 1; i + 1 < count; ++i) are_equal = hn::And(are_equal, hn::Eq(leading, summand(i)));
      sum = hn::IfThenElse(are_equal, leading, sum);
    }
    return sum;
  };
  std::size_t at = 0;
  // `also` is mostly a summand that another core has just written.
  const Bytes claimed(also, also != nullptr ? out.size() : 0);
  prefetch_for_writing(claimed.first(std::min(kClaimAhead, claimed.size())));
  const auto store = [&](auto sum) HWY_ATTR {
    found = look_at(d, Lanes::store(d, sum, out.data() + at), found);
    if (also == nullptr) return;
    Lanes::store(d, sum, also + at);
    if (at + kClaimAhead < claimed.size()) prefetch_for_writing(claimed[at + kClaimAhead]);
  };
  if (count == 2) {  // The pointers of this commonest case stay in registers.
    const std::byte* const left = from[0] + first;
    const std::byte* const right = from[1] + first;
    for (; at + step <= out.size(); at += step) {
      store(hn::Add(hn::Mul(Lanes::load(d, left + at), factor), hn::Mul(Lanes::load(d, right + at), factor)));
    }
  }
  for (; at + step <= out.size(); at += step)
    store(sum_by([=](std::size_t i) HWY_ATTR { return Lanes::load(d, from[i] + first + at); }));
  if (at < out.size()) {
    const std::size_t rest = out.size() - at;
    HWY_ALIGN std::byte tail[hn::MaxLanes(d) * Lanes::kBytes] = {};
    const auto sum = sum_by([&](std::size_t i) HWY_ATTR {
      std::memcpy(tail, from[i] + first + at, rest);
      return Lanes::load(d, tail);
    });
    found = look_at(d, Lanes::store(d, sum, tail), found);
    std::memcpy(out.data() + at, tail, rest);
    if (also != nullptr) std::memcpy(also + at, tail, rest);
  }
  return nothing_in(d, found);
}

/// Whether `scale` is the factor of a mean, and is rounded. Three times a rounded third of 97 is not 97.
HWY_INLINE bool is_rounded_mean(std::size_t count, double scale) {
  return count > 0 && !std::has_single_bit(count) && scale == 1 / static_cast<double>(count);
}

// The rounding to 16 bits gives equal values back by itself.
bool sum(DType type, Summands in, double scale, MutableBytes out, std::byte* also) {
  switch (type) {
    case DType::float64:
      if (is_rounded_mean(in.arrays.size(), scale)) return sum_of<Float64Lanes, true>(in, scale, out, also);
      return sum_of<Float64Lanes>(in, scale, out, also);
    case DType::float16:
      return sum_of<Float16Lanes>(in, scale, out, also);
    case DType::bfloat16:
      return sum_of<BFloat16Lanes>(in, scale, out, also);
    case DType::float32:
      break;
  }
  if (is_rounded_mean(in.arrays.size(), scale)) return sum_of<Float32Lanes, true>(in, scale, out, also);
  return sum_of<Float32Lanes>(in, scale, out, also);
}

}  // namespace gossamer::kernels::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace gossamer::kernels {

HWY_EXPORT(copy);
HWY_EXPORT(copy_and_claim);
HWY_EXPORT(sum);

void copy(Bytes in, std::byte* out) noexcept {
  HWY_DYNAMIC_DISPATCH(copy)(in, out);
}

void copy_and_claim(Bytes in, std::byte* out) noexcept {
  HWY_DYNAMIC_DISPATCH(copy_and_claim)(in, out);
}

bool sum(DType type, Summands in, double scale, MutableBytes out, std::byte* also) noexcept {
  return HWY_DYNAMIC_DISPATCH(sum)(type, in, scale, out, also);
}

}  // namespace gossamer::kernels
#endif  // HWY_ONCE
