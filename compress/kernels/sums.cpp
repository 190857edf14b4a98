#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "compress/kernels/sums.cpp"
#include <hwy/foreach_target.h>
// After foreach_target.h, which includes this file again for every instruction set.
#include <hwy/highway.h>

#include <algorithm>

#include "compress/kernels/finite-inl.hpp"
#include "compress/kernels/kernels.hpp"
#include "compress/kernels/lanes-inl.hpp"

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

template <class Lanes>
HWY_INLINE bool sum_of(Summands in, double scale, MutableBytes out, std::byte* also) {
  const typename Lanes::D d;
  using Value = typename Lanes::Value;
  const std::size_t step = hn::Lanes(d) * Lanes::kBytes;
  const auto factor = hn::Set(d, static_cast<Value>(scale));
  auto found = nothing_found(d);
  const std::byte* const* const from = in.arrays.data();
  const std::size_t count = in.arrays.size();
  const std::size_t first = in.first;
  const auto sum_at = [=](std::size_t at) {
    auto sum = hn::Mul(Lanes::load(d, from[0] + first + at), factor);
    for (std::size_t i = 1; i < count; ++i) {
      sum = hn::Add(sum, hn::Mul(Lanes::load(d, from[i] + first + at), factor));  // not fused: see the header
    }
    return sum;
  };
  std::size_t at = 0;
  if (count == 2 && also == nullptr) {  // The pointers of this commonest case stay in registers.
    const std::byte* const left = from[0] + first;
    const std::byte* const right = from[1] + first;
    for (; at + step <= out.size(); at += step) {
      const auto sum = hn::Add(hn::Mul(Lanes::load(d, left + at), factor), hn::Mul(Lanes::load(d, right + at), factor));
      found = look_at(d, Lanes::store(d, sum, out.data() + at), found);
    }
  }
  for (; at + step <= out.size(); at += step) {
    const auto sum = sum_at(at);
    found = look_at(d, Lanes::store(d, sum, out.data() + at), found);
    if (also != nullptr) Lanes::store(d, sum, also + at);
  }
  if (at < out.size()) {
    const std::size_t rest = out.size() - at;
    HWY_ALIGN std::byte tail[hn::MaxLanes(d) * Lanes::kBytes] = {};
    std::memcpy(tail, from[0] + first + at, rest);
    auto sum = hn::Mul(Lanes::load(d, tail), factor);
    for (std::size_t i = 1; i < count; ++i) {
      std::memcpy(tail, from[i] + first + at, rest);
      sum = hn::Add(sum, hn::Mul(Lanes::load(d, tail), factor));
    }
    found = look_at(d, Lanes::store(d, sum, tail), found);
    std::memcpy(out.data() + at, tail, rest);
    if (also != nullptr) std::memcpy(also + at, tail, rest);
  }
  return nothing_in(d, found);
}

bool sum(DType type, Summands in, double scale, MutableBytes out, std::byte* also) {
  switch (type) {
    case DType::float64:
      return sum_of<Float64Lanes>(in, scale, out, also);
    case DType::float16:
      return sum_of<Float16Lanes>(in, scale, out, also);
    case DType::bfloat16:
      return sum_of<BFloat16Lanes>(in, scale, out, also);
    case DType::float32:
      break;
  }
  return sum_of<Float32Lanes>(in, scale, out, also);
}

}  // namespace gossamer::kernels::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace gossamer::kernels {

HWY_EXPORT(copy);
HWY_EXPORT(sum);

void copy(Bytes in, std::byte* out) noexcept {
  HWY_DYNAMIC_DISPATCH(copy)(in, out);
}

bool sum(DType type, Summands in, double scale, MutableBytes out, std::byte* also) noexcept {
  return HWY_DYNAMIC_DISPATCH(sum)(type, in, scale, out, also);
}

}  // namespace gossamer::kernels
#endif  // HWY_ONCE
