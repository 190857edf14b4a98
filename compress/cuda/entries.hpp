#pragma once

#include "compress/cuda/kernels.hpp"

// Where the kernels are launched, these declarations give only their names and their parameters.
#ifndef GOSSAMER_KERNEL
#define GOSSAMER_KERNEL extern "C" void
#endif

/// What the kernels and their launches agree on.
namespace gossamer::cuda {

inline constexpr unsigned kAllLanes = ~0U;
inline constexpr unsigned kWarp = 32;
inline constexpr unsigned kThreads = 256;  ///< of a block
inline constexpr unsigned kWarps = kThreads / kWarp;
inline constexpr std::size_t kPerThread = 8;  ///< values, in kernels that pass over a tensor once
inline constexpr std::size_t kPerBlock = kThreads * kPerThread;
inline constexpr unsigned kDigits = 1U << 11;  ///< The first digit of a key has so many values, and the others half.

// hops.cuh
GOSSAMER_KERNEL gossamer_hop(Format format, Hop work);
GOSSAMER_KERNEL gossamer_place(Format format, Place work, std::uint32_t* not_finite);
GOSSAMER_KERNEL gossamer_look(const float* values, std::size_t count, std::uint32_t* not_finite);
GOSSAMER_KERNEL gossamer_largest_heads(const std::uint16_t* words, std::size_t count, std::size_t stride,
                                       std::uint16_t* largest);
GOSSAMER_KERNEL gossamer_widen(Halves from, float* to, std::uint32_t* not_finite);
GOSSAMER_KERNEL gossamer_narrow(const float* from, Halves to);
GOSSAMER_KERNEL gossamer_add_halves(AddHalves work);

// digits.cuh
GOSSAMER_KERNEL gossamer_survey_tiles(const float* values, std::size_t count, std::size_t tile, bool centred,
                                      TileSums* sums);
GOSSAMER_KERNEL gossamer_round_values(Digits work);
GOSSAMER_KERNEL gossamer_place_sums(PlacePlanes work, std::uint32_t* not_finite);

// largest.cuh
GOSSAMER_KERNEL gossamer_clear_counts(std::uint32_t* scratch);
GOSSAMER_KERNEL gossamer_add_residual(Values tensor, float scale);
GOSSAMER_KERNEL gossamer_count_digits(Values tensor, unsigned shift, unsigned digits, std::uint32_t* scratch);
GOSSAMER_KERNEL gossamer_find_digit(std::uint32_t k, unsigned shift, unsigned digits, std::uint32_t* scratch);
GOSSAMER_KERNEL gossamer_count_found(Values tensor, std::uint32_t* scratch);
GOSSAMER_KERNEL gossamer_add_up(std::uint32_t* rows, unsigned length);
GOSSAMER_KERNEL gossamer_take_found(Largest work, const std::uint32_t* scratch);
GOSSAMER_KERNEL gossamer_keep_rest(Values tensor, float back);
GOSSAMER_KERNEL gossamer_put_entries(Scatter work);

// products.cuh
GOSSAMER_KERNEL gossamer_multiply_rows(Product work, std::size_t first, Slices slices);
GOSSAMER_KERNEL gossamer_multiply_columns(Product work, std::size_t first, Slices slices);
GOSSAMER_KERNEL gossamer_add_slices(Product work, std::size_t first, std::size_t slices);
GOSSAMER_KERNEL gossamer_place_values(PlaceProduct work);

}  // namespace gossamer::cuda
