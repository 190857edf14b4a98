// Digits and sums have the bits of the codecs on the processor.
#pragma once

#include "compress/cuda/entries.hpp"
#include "compress/kernels/int8_scale.hpp"
#include "compress/kernels/rounding.hpp"

namespace gossamer::cuda {

/// Calls visit(i) for each value of this thread; threads of a warp visit neighbours.
template <class Visit>
__device__ void each_value(std::size_t count, const Visit& visit) {
  std::size_t i = std::size_t{blockIdx.x} * kPerBlock + threadIdx.x;
  for (std::size_t step = 0; step < kPerThread && i < count; ++step, i += kThreads) visit(i);
}

/// A warp adds up a tile.
GOSSAMER_KERNEL gossamer_survey_tiles(const float* values, std::size_t count, std::size_t tile,
    bool centred, TileSums* sums) {
  const std::size_t number = std::size_t{blockIdx.x} * kWarps + threadIdx.x / kWarp;
  const std::size_t begin = number * tile;
  if (begin >= count) return;
  const double centre = centred ? values[0] : 0.0;
  TileSums found;
  for (std::size_t i = begin + threadIdx.x % kWarp; i < count && i - begin < tile; i += kWarp) {
    const double value = values[i] - centre;
    found.sum += value;
    found.sum_of_squares += value * value;
    found.max_abs = fmaxf(found.max_abs, fabsf(values[i]));
  }
  for (int lanes = kWarp / 2; lanes > 0; lanes /= 2) {
    found.sum += __shfl_xor_sync(kAllLanes, found.sum, lanes);
    found.sum_of_squares += __shfl_xor_sync(kAllLanes, found.sum_of_squares, lanes);
    found.max_abs = fmaxf(found.max_abs, __shfl_xor_sync(kAllLanes, found.max_abs, lanes));
  }
  if (threadIdx.x % kWarp == 0) sums[number] = found;
}

/// Whether a value that is `rest` above an integer is rounded up: with probability `rest`. Most decisions need only the
/// upper random bits.
__device__ bool goes_up(const RandomStream& random, std::size_t i, float rest) {
  const float upper = static_cast<float>(upper_bits(random, i)) * 0x1p-8F;
  if (!(upper < rest)) return false;
  if (upper + 0x1p-8F < rest) return true;
  return upper + static_cast<float>(lower_bits(random, i, 16)) * 0x1p-24F < rest;
}

__device__ std::uint32_t digit_of(const Digits& work, const Int8Scale& steps, std::size_t i, float value) {
  const Rounding& rounding = work.rounding;
  if (rounding.kind == Rounding::Kind::sign) return value >= 0.0F ? 1 : 0;
  const float exact = __fmul_rn(__fmul_rn(value, steps.lift), steps.inverse);
  const float scaled = fminf(fmaxf(exact, rounding.low), rounding.high);
  float whole = rintf(scaled);
  if (rounding.kind == Rounding::Kind::stochastic) {
    whole = floorf(scaled);
    if (goes_up(work.random, i, scaled - whole)) whole += 1.0F;
  }
  return static_cast<std::uint32_t>(static_cast<int>(whole) + static_cast<int>(rounding.bias));
}

GOSSAMER_KERNEL gossamer_round_values(Digits work) {
  each_value(work.values.count, [&](std::size_t i) {
    const float unit = work.units[work.block == 0 ? 0 : i / work.block];
    const float value = work.values.data[i];
    const std::uint32_t digit = digit_of(work, int8_steps(unit), i, value);
    work.digits[i] = static_cast<std::uint8_t>(digit);
    if (work.values.residual == nullptr) return;
    const int code = static_cast<int>(work.rounding.step * digit) - static_cast<int>(work.rounding.bias);
    work.values.data[i] = __fadd_rn(value, -__fmul_rn(static_cast<float>(code), unit));
  });
}

GOSSAMER_KERNEL gossamer_place_sums(PlacePlanes work, std::uint32_t* not_finite) {
  each_value(work.values.count, [&](std::size_t i) {
    if (work.values.residual != nullptr) work.values.residual[i] = __fmul_rn(work.back, work.values.data[i]);
    const std::uint64_t* const planes = work.planes + i / 64 * work.width;
    std::uint32_t sum = 0;
    for (std::uint32_t bit = 0; bit < work.width; ++bit) {
      sum |= static_cast<std::uint32_t>(planes[bit] >> i % 64 & 1) << bit;
    }
    const std::size_t block = work.block == 0 ? 0 : (work.first + i) / work.block - work.first / work.block;
    const int code = static_cast<int>(work.step * sum) - static_cast<int>(work.bias);
    const float value = __fadd_rn(0.0F, __fmul_rn(static_cast<float>(code), work.units[block]));
    const bool possible = sum <= work.largest;
    work.values.data[i] = possible ? value : __uint_as_float(0x7fc00000U);
    if (!possible || (__float_as_uint(value) & 0x7f800000U) == 0x7f800000U) *not_finite = 1;
  });
}

}  // namespace gossamer::cuda
