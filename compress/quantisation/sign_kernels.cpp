#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "compress/quantisation/sign_kernels.cpp"
#include <hwy/foreach_target.h>
// After foreach_target.h, which includes this file again for every instruction set.
#include <hwy/cache_control.h>
#include <hwy/highway.h>

#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstring>

#include "base/threads.hpp"
#include "compress/kernels/kernels.hpp"
#include "compress/kernels/lanes-inl.hpp"
#include "compress/quantisation/sign_kernels.hpp"

HWY_BEFORE_NAMESPACE();
namespace gossamer::signs::HWY_NAMESPACE {

namespace hn = hwy::HWY_NAMESPACE;
using F64 = hn::ScalableTag<double>;
using F32 = hn::Rebind<float, F64>;

/// Values per word of bits.
constexpr std::size_t kWord = 64;

/// Sums in double, whose range no sum of floats exceeds.
struct Sums {
  hn::Vec<F64>& negative;
  hn::Vec<F64>& positive;
};

/// The bits of one vector.
HWY_INLINE std::uint64_t bits_of(const float* from, const Sums& sums) {
  const F32 d;
  const F64 d64;
  const auto value = hn::LoadU(d, from);
  const auto below = hn::Lt(value, hn::Zero(d));
  sums.negative = hn::Add(sums.negative, hn::PromoteTo(d64, hn::IfThenElseZero(below, value)));
  sums.positive = hn::Add(sums.positive, hn::PromoteTo(d64, hn::IfThenZeroElse(below, value)));
  std::uint64_t bits = 0;
  hn::StoreMaskBits(d, below, reinterpret_cast<std::uint8_t*>(&bits));
  return bits;
}

HWY_INLINE std::uint64_t word_of(const float* from, const Sums& even, const Sums& odd) {
  const std::size_t step = hn::Lanes(F32());
  std::uint64_t word = 0;
  for (std::size_t i = 0; i < kWord; i += 2 * step) {
    word |= bits_of(from + i, even) << i;
    word |= bits_of(from + i + step, odd) << (i + step);
  }
  return word;
}

SignSums pack(std::span<const float> values, MutableBytes bits) {
  const F64 d64;
  auto negative0 = hn::Zero(d64);
  auto negative1 = negative0;
  auto positive0 = negative0;
  auto positive1 = negative0;
  const Sums even{negative0, positive0};
  const Sums odd{negative1, positive1};
  SignSums sums;
  for (std::size_t i = 0; i < values.size(); i += kWord) {
    const std::size_t count = std::min(kWord, values.size() - i);
    std::uint64_t word = 0;
    if (count == kWord) {
      hwy::Prefetch(values.data() + i + kernels::HWY_NAMESPACE::kPrefetchFloats);
      word = word_of(values.data() + i, even, odd);
    } else {
      HWY_ALIGN float tail[kWord] = {};
      std::memcpy(tail, values.data() + i, count * sizeof(float));
      word = word_of(tail, even, odd);
    }
    sums.negatives += static_cast<std::size_t>(std::popcount(word));
    std::memcpy(bits.data() + i / 8, &word, bytes_of(count));
  }
  sums.negative = hn::GetLane(hn::SumOfLanes(d64, hn::Add(even.negative, odd.negative)));
  sums.positive = hn::GetLane(hn::SumOfLanes(d64, hn::Add(even.positive, odd.positive)));
  return sums;
}

HWY_INLINE void add_word(std::uint64_t word, Levels levels, float scale, float* out) {
  const hn::ScalableTag<float> d;
  const std::size_t step = hn::Lanes(hn::ScalableTag<float>());
  for (std::size_t i = 0; i < kWord; i += step) {
    const std::uint64_t bits = word >> i;
    const auto below = hn::LoadMaskBits(d, reinterpret_cast<const std::uint8_t*>(&bits));
    const auto level = hn::IfThenElse(below, hn::Set(d, levels.negative), hn::Set(d, levels.positive));
    hn::StoreU(hn::MulAdd(level, hn::Set(d, scale), hn::LoadU(d, out + i)), d, out + i);
  }
}

void add(Bytes bits, Levels levels, float scale, std::span<float> out) {
  for (std::size_t i = 0; i < out.size(); i += kWord) {
    const std::size_t count = std::min(kWord, out.size() - i);
    std::uint64_t word = 0;
    std::memcpy(&word, bits.data() + i / 8, bytes_of(count));
    if (count == kWord) {
      add_word(word, levels, scale, out.data() + i);
      continue;
    }
    HWY_ALIGN float tail[kWord] = {};
    std::memcpy(tail, out.data() + i, count * sizeof(float));
    add_word(word, levels, scale, tail);
    std::memcpy(out.data() + i, tail, count * sizeof(float));
  }
}

}  // namespace gossamer::signs::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace gossamer::signs {

HWY_EXPORT(pack);
HWY_EXPORT(add);

SignSums pack(std::span<const float> values, MutableBytes bits) noexcept {
  return fold_pieces(
      values.size(), kernels::kPieceFloats,
      [&](std::size_t first, std::size_t size) {
        return HWY_DYNAMIC_DISPATCH(pack)(values.subspan(first, size), bits.subspan(first / 8, bytes_of(size)));
      },
      [](const SignSums& a, const SignSums& b) {
        return SignSums{a.negative + b.negative, a.positive + b.positive, a.negatives + b.negatives};
      });
}

void add(Bytes bits, Levels levels, float scale, std::span<float> out) noexcept {
  in_pieces(out.size(), kernels::kPieceFloats, [&](std::size_t first, std::size_t size) {
    HWY_DYNAMIC_DISPATCH(add)(bits.subspan(first / 8, bytes_of(size)), levels, scale, out.subspan(first, size));
  });
}

}  // namespace gossamer::signs
#endif  // HWY_ONCE
