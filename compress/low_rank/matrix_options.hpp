#pragma once

#include "compress/codec.hpp"
#include "compress/low_rank/factors.hpp"

/// What the low-rank codecs have in common: the view of a tensor as a matrix, and their keys.
namespace gossamer::low_rank {

/// The size of a tensor seen as a matrix: the first dimension by the product of the others.
Sides sides_of(const Shape& shape) noexcept;

inline constexpr Key kRankKey = {"rank", "4",
                                 "the matrix rank of the approximation: from 1 to the smaller side of the matrix"};
inline constexpr Key kStartKey = {
    "start", "warm", "where a call's subspace comes from. warm: from the call before. fresh: from random numbers"};

/// The value of the key `rank`, at most the smaller side; 0 for an empty matrix.
std::size_t rank_of(const Options& options, Sides sides);
/// Whether the key `start` is "warm".
bool is_warm(const Options& options);

}  // namespace gossamer::low_rank
