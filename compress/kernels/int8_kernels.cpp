#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "compress/kernels/int8_kernels.cpp"
#include <hwy/foreach_target.h>
// After foreach_target.h, which includes this file again for every instruction set.
#include <hwy/highway.h>

#include <algorithm>
#include <cmath>
#include <cstring>

#include "base/threads.hpp"
#include "compress/kernels/int8_scale.hpp"
#include "compress/kernels/kernels.hpp"
#include "compress/kernels/lanes-inl.hpp"
#include "compress/kernels/largest-inl.hpp"
#include "compress/kernels/levels-inl.hpp"

HWY_BEFORE_NAMESPACE();
namespace gossamer::kernels::HWY_NAMESPACE {

using I8 = hn::Rebind<std::int8_t, F32>;

float max_abs(std::span<const float> values) {
  return largest(values.data(), values.size());
}

/// Calls round(values, rule, first value's index, codes) for every block.
template <class Round>
HWY_INLINE void for_each_block(std::span<const float> in, const Int8Blocks& out, const Round& round) {
  auto* codes = reinterpret_cast<std::uint8_t*>(out.codes.data());
  std::byte* scales = out.scales.data();
  for (std::size_t start = 0; start < in.size(); start += out.block, scales += sizeof(float)) {
    const std::span<const float> values = in.subspan(start, std::min(out.block, in.size() - start));
    const Int8Scale scale = int8_scale(largest(values.data(), values.size()));
    std::memcpy(scales, &scale.scale, sizeof(float));
    if (scale.inverse == 0.0F) {
      std::memset(codes + start, 0, values.size());
    } else {
      round(values, LevelRule{scale}, start, codes + start);
    }
  }
}

void quantise_int8(std::span<const float> in, const Int8Blocks& out) {
  for_each_block(in, out,
                 [](std::span<const float> values, const LevelRule& rule, std::size_t, std::uint8_t* codes)
                     HWY_ATTR { quantise(values, rule, Nearest{}, codes); });
}

void quantise_int8_stochastic(const RoundingSource& source, const Int8Blocks& out) {
  for_each_block(source.values, out,
                 [&](std::span<const float> values, const LevelRule& rule, std::size_t at, std::uint8_t* codes)
                     HWY_ATTR {
                       round_to(Integers{}, {values, source.own, source.first + at}, rule, codes);
                     });
}

HWY_INLINE void add_block(const std::int8_t* codes, float block_scale, float scale, std::span<float> out) {
  const F32 d;
  const I8 d8;
  const I32 di;
  const std::size_t step = hn::Lanes(d);
  const auto unit = hn::Set(d, block_scale);
  const auto factor = hn::Set(d, scale);
  std::size_t i = 0;
  for (; i + step <= out.size(); i += step) {
    const auto value = hn::Mul(hn::ConvertTo(d, hn::PromoteTo(di, hn::LoadU(d8, codes + i))), unit);
    hn::StoreU(hn::MulAdd(value, factor, hn::LoadU(d, out.data() + i)), d, out.data() + i);
  }
  for (; i < out.size(); ++i) out[i] = mul_add(static_cast<float>(codes[i]) * block_scale, scale, out[i]);
}

void add_int8(Bytes scales, Bytes codes, std::size_t block, float scale, std::span<float> out) {
  const auto* code = reinterpret_cast<const std::int8_t*>(codes.data());
  for (std::size_t start = 0, b = 0; start < out.size(); start += block, ++b) {
    float block_scale = 0.0F;
    std::memcpy(&block_scale, scales.data() + b * sizeof(float), sizeof(float));
    add_block(code + start, block_scale, scale, out.subspan(start, std::min(block, out.size() - start)));
  }
}

}  // namespace gossamer::kernels::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace gossamer::kernels {

HWY_EXPORT(max_abs);
HWY_EXPORT(quantise_int8);
HWY_EXPORT(quantise_int8_stochastic);
HWY_EXPORT(add_int8);

float max_abs(std::span<const float> values) noexcept {
  return fold_pieces(
      values.size(), kPieceFloats,
      [&](std::size_t first, std::size_t size) { return HWY_DYNAMIC_DISPATCH(max_abs)(values.subspan(first, size)); },
      [](float a, float b) { return a < b || std::isnan(b) ? b : a; });
}

void quantise_int8(std::span<const float> in, const Int8Blocks& out) noexcept {
  HWY_DYNAMIC_DISPATCH(quantise_int8)(in, out);
}

void quantise_int8_stochastic(const RoundingSource& source, const Int8Blocks& out) noexcept {
  HWY_DYNAMIC_DISPATCH(quantise_int8_stochastic)(source, out);
}

void add_int8(Bytes scales, Bytes codes, std::size_t block, float scale, std::span<float> out) noexcept {
  HWY_DYNAMIC_DISPATCH(add_int8)(scales, codes, block, scale, out);
}

}  // namespace gossamer::kernels
#endif  // HWY_ONCE
