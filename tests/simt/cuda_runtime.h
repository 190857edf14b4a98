// What kernels need of CUDA, for compilers that know nothing of it. Found instead of the toolkit's header when this
// folder comes first in the include path.
#pragma once

#include <bit>
#include <cmath>
#include <cstdint>
#include <cstring>
#include <type_traits>
#include <utility>

#include "simt.hpp"

// NOLINTBEGIN(readability-identifier-naming,bugprone-reserved-identifier): the names are CUDA's.
#define __global__
#define __device__ inline
#define __host__
#define __launch_bounds__(...)
#define __shared__ static  // one block runs at a time

struct dim3 {
  unsigned x = 1;
  unsigned y = 1;
  unsigned z = 1;
};
extern dim3 threadIdx, blockIdx, blockDim, gridDim;

using cudaStream_t = struct CUstream_st*;
using cudaError_t = int;
constexpr cudaError_t cudaSuccess = 0;
inline cudaError_t cudaGetLastError() {
  return std::exchange(simt::last_error, cudaSuccess);
}

inline void __syncthreads() {
  simt::meet_block();
}
inline void __syncwarp(unsigned mask = ~0U) {
  simt::meet_warp(mask, 0);
}
inline unsigned __ballot_sync(unsigned mask, int predicate) {
  const simt::Lanes votes = simt::meet_warp(mask, predicate != 0 ? 1 : 0);
  unsigned ballot = 0;
  for (unsigned lane = 0; lane < simt::kWarp; ++lane) ballot |= static_cast<unsigned>(votes[lane] & 1) << lane;
  return ballot & mask;
}
template <typename T>
T __shfl_sync(unsigned mask, T value, int from) {
  std::uint64_t word = 0;
  static_assert(sizeof(value) <= sizeof(word));
  std::memcpy(&word, &value, sizeof(value));
  word = simt::meet_warp(mask, word)[static_cast<unsigned>(from) % simt::kWarp];
  std::memcpy(&value, &word, sizeof(value));
  return value;
}
template <typename T>
T __shfl_xor_sync(unsigned mask, T value, int flipped) {
  return __shfl_sync(mask, value, static_cast<int>(threadIdx.x % simt::kWarp) ^ flipped);
}
template <typename T>
T __shfl_up_sync(unsigned mask, T value, unsigned distance) {
  const unsigned lane = threadIdx.x % simt::kWarp;
  return __shfl_sync(mask, value, static_cast<int>(lane < distance ? lane : lane - distance));
}

// Threads change places only where they wait, so nothing comes between these reads and writes.
template <typename T>
T atomicAdd(T* sum, std::type_identity_t<T> value) {
  return std::exchange(*sum, *sum + value);
}
template <typename T>
T atomicOr(T* bits, std::type_identity_t<T> value) {
  return std::exchange(*bits, *bits | value);
}
template <typename T>
T atomicMax(T* largest, std::type_identity_t<T> value) {
  return std::exchange(*largest, *largest < value ? value : *largest);
}

inline int __popc(unsigned bits) {
  return std::popcount(bits);
}
inline unsigned __float_as_uint(float value) {
  return std::bit_cast<unsigned>(value);
}
inline float __uint_as_float(unsigned bits) {
  return std::bit_cast<float>(bits);
}
inline float __fadd_rn(float a, float b) {
  return a + b;
}
inline float __fmul_rn(float a, float b) {
  return a * b;
}
inline float __fmaf_rn(float a, float b, float c) {
  return std::fma(a, b, c);
}
// NOLINTEND(readability-identifier-naming,bugprone-reserved-identifier)
