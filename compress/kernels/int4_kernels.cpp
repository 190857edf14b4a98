#include "compress/kernels/int4_kernels.hpp"

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "compress/kernels/int4_kernels.cpp"
#include <hwy/foreach_target.h>
// After foreach_target.h, which includes this file again for every instruction set.
#include <hwy/highway.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "compress/kernels/int8_scale.hpp"
#include "compress/kernels/largest-inl.hpp"

HWY_BEFORE_NAMESPACE();
namespace gossamer::kernels::HWY_NAMESPACE {

using GroupFloats = hn::CappedTag<float, 16>;  // whose lanes divide half a group
using GroupInts = hn::Rebind<std::int32_t, GroupFloats>;
using GroupBytes = hn::Rebind<std::int8_t, GroupFloats>;

/// No code needs clamping: the scale is at least a seventh of the largest value, but for rounding.
HWY_INLINE void quantise_group(const float* values, const Int8Scale& scale, std::int8_t* codes) {
  const GroupFloats d;
  const auto lift = hn::Set(d, scale.lift);
  const auto inverse = hn::Set(d, scale.inverse);
  for (std::size_t i = 0; i < kInt4Half; i += hn::Lanes(d)) {
    const auto low = hn::NearestInt(hn::Mul(hn::Mul(hn::LoadU(d, values + i), lift), inverse));
    const auto high = hn::NearestInt(hn::Mul(hn::Mul(hn::LoadU(d, values + kInt4Half + i), lift), inverse));
    const auto both = hn::Or(hn::And(low, hn::Set(GroupInts(), 15)), hn::ShiftLeft<4>(high));
    hn::StoreU(hn::DemoteTo(GroupBytes(), both), GroupBytes(), codes + i);
  }
}

HWY_INLINE void add_group(const std::int8_t* codes, float block_scale, float scale, float* out) {
  const GroupFloats d;
  const auto unit = hn::Set(d, block_scale);
  const auto factor = hn::Set(d, scale);
  for (std::size_t i = 0; i < kInt4Half; i += hn::Lanes(d)) {
    const auto both = hn::PromoteTo(GroupInts(), hn::LoadU(GroupBytes(), codes + i));
    const auto low = hn::Mul(hn::ConvertTo(d, hn::ShiftRight<28>(hn::ShiftLeft<28>(both))), unit);
    const auto high = hn::Mul(hn::ConvertTo(d, hn::ShiftRight<4>(both)), unit);
    hn::StoreU(hn::MulAdd(low, factor, hn::LoadU(d, out + i)), d, out + i);
    hn::StoreU(hn::MulAdd(high, factor, hn::LoadU(d, out + kInt4Half + i)), d, out + kInt4Half + i);
  }
}

HWY_INLINE void quantise_groups(std::span<const float> values, const Int8Scale& scale, std::int8_t* codes) {
  for (; values.size() >= kInt4Group; values = values.subspan(kInt4Group), codes += kInt4Half) {
    quantise_group(values.data(), scale, codes);
  }
  if (values.empty()) return;
  std::array<float, kInt4Group> padded{};
  std::array<std::int8_t, kInt4Half> last{};
  std::ranges::copy(values, padded.begin());
  quantise_group(padded.data(), scale, last.data());
  std::copy_n(last.begin(), int4_bytes(values.size()), codes);
}

HWY_INLINE void add_groups(const std::int8_t* codes, float block_scale, float scale, std::span<float> out) {
  for (; out.size() >= kInt4Group; out = out.subspan(kInt4Group), codes += kInt4Half) {
    add_group(codes, block_scale, scale, out.data());
  }
  for (std::size_t i = 0; i < out.size(); ++i) {
    const auto code = static_cast<float>(int4_code(reinterpret_cast<const std::byte*>(codes), i));
    out[i] = mul_add(code * block_scale, scale, out[i]);
  }
}

void quantise_int4(std::span<const float> in, const Int8Blocks& out) {
  std::byte* scales = out.scales.data();
  for (std::size_t start = 0; start < in.size(); start += out.block, scales += sizeof(float)) {
    const std::span<const float> values = in.subspan(start, std::min(out.block, in.size() - start));
    auto* const codes = reinterpret_cast<std::int8_t*>(out.codes.data()) + start / 2;
    const Int8Scale scale = int8_scale(largest(values.data(), values.size()), kInt4Levels);
    std::memcpy(scales, &scale.scale, sizeof(float));
    if (scale.inverse == 0.0F) {
      std::memset(codes, 0, int4_bytes(values.size()));
    } else {
      quantise_groups(values, scale, codes);
    }
  }
}

void add_int4(Bytes scales, Bytes codes, std::size_t block, float scale, std::span<float> out) {
  const auto* const code = reinterpret_cast<const std::int8_t*>(codes.data());
  for (std::size_t start = 0, b = 0; start < out.size(); start += block, ++b) {
    float block_scale = 0.0F;
    std::memcpy(&block_scale, scales.data() + b * sizeof(float), sizeof(float));
    add_groups(code + start / 2, block_scale, scale, out.subspan(start, std::min(block, out.size() - start)));
  }
}

}  // namespace gossamer::kernels::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace gossamer::kernels {

HWY_EXPORT(quantise_int4);
HWY_EXPORT(add_int4);

void quantise_int4(std::span<const float> in, const Int8Blocks& out) noexcept {
  HWY_DYNAMIC_DISPATCH(quantise_int4)(in, out);
}

void add_int4(Bytes scales, Bytes codes, std::size_t block, float scale, std::span<float> out) noexcept {
  HWY_DYNAMIC_DISPATCH(add_int4)(scales, codes, block, scale, out);
}

}  // namespace gossamer::kernels
#endif  // HWY_ONCE
