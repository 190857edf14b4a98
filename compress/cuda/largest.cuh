// The largest values of a tensor, exactly, ties to the lowest index, as TopKSelector finds them on the processor. The
// magnitude of a float grows with its bits less the sign: its key. Three passes find the k-th largest key, a digit each;
// two more move what is chosen, in order.
#pragma once

#include "compress/cuda/entries.hpp"

namespace gossamer::cuda {

constexpr unsigned kRuns = 4;  // of kWarp neighbours for each warp
constexpr std::size_t kTile = kThreads * kRuns;  // values of a block

/// What is known of the k-th largest key. At the start of Largest::scratch.
struct Threshold {
  std::uint32_t key;     ///< its digits so far
  std::uint32_t larger;  ///< how many keys are larger
  std::uint32_t equal;   ///< how many have the same digits
};
constexpr std::size_t kHistogram = 4;  // the word of the scratch at which the digits' counts begin
constexpr std::size_t kTiles = kHistogram + kDigits;
static_assert(largest_scratch_words(0) == kTiles);
static_assert(kTile == kLargestTile);

__device__ std::uint32_t key_of(float value) {
  return __float_as_uint(value) & 0x7fffffffU;
}

/// The sum of the values of the threads before this one. `total` becomes that of the whole block.
__device__ unsigned sum_before(unsigned value, unsigned& total) {
  __shared__ unsigned warps[kWarps];
  const unsigned lane = threadIdx.x % kWarp;
  const unsigned warp = threadIdx.x / kWarp;
  unsigned sum = value;
  for (unsigned distance = 1; distance < kWarp; distance *= 2) {
    const unsigned other = __shfl_up_sync(kAllLanes, sum, distance);
    if (lane >= distance) sum += other;
  }
  if (lane == kWarp - 1) warps[warp] = sum;
  __syncthreads();
  unsigned before = 0;
  total = 0;
  for (unsigned i = 0; i < kWarps; ++i) {
    before += i < warp ? warps[i] : 0;
    total += warps[i];
  }
  __syncthreads();  // the next call writes to `warps`
  return before + sum - value;
}

/// One block.
GOSSAMER_KERNEL gossamer_clear_counts(std::uint32_t* scratch) {
  for (unsigned i = threadIdx.x; i < kTiles; i += kThreads) scratch[i] = 0;
}

GOSSAMER_KERNEL gossamer_add_residual(Values tensor, float scale) {
  const std::size_t i = std::size_t{blockIdx.x} * kThreads + threadIdx.x;
  if (i >= tensor.count) return;
  float value = tensor.data[i];
  if (tensor.residual != nullptr) value = __fadd_rn(value, tensor.residual[i]);
  tensor.data[i] = __fmul_rn(value, scale);
}

/// Counts the digits at `shift` of the keys that begin with the threshold's.
GOSSAMER_KERNEL gossamer_count_digits(Values tensor, unsigned shift, unsigned digits,
    std::uint32_t* scratch) {
  __shared__ unsigned here[kDigits];
  for (unsigned i = threadIdx.x; i < digits; i += kThreads) here[i] = 0;
  __syncthreads();
  const std::uint32_t known = 0x7fffffffU & ~(digits * (std::uint32_t{1} << shift) - 1);
  const std::uint32_t key_so_far = reinterpret_cast<const Threshold*>(scratch)->key;
  for (std::size_t i = std::size_t{blockIdx.x} * kThreads + threadIdx.x; i < tensor.count;
       i += std::size_t{gridDim.x} * kThreads) {
    const std::uint32_t key = key_of(tensor.data[i]);
    if ((key & known) == key_so_far) atomicAdd(&here[(key >> shift) % digits], 1U);
  }
  __syncthreads();
  for (unsigned i = threadIdx.x; i < digits; i += kThreads) {
    if (here[i] != 0) atomicAdd(&scratch[kHistogram + i], here[i]);
  }
}

/// Finds the threshold's next digit, and clears the counts. One block, whose threads have neighbouring digits each, the
/// first thread the largest ones.
GOSSAMER_KERNEL gossamer_find_digit(std::uint32_t k, unsigned shift, unsigned digits,
    std::uint32_t* scratch) {
  Threshold& threshold = *reinterpret_cast<Threshold*>(scratch);
  std::uint32_t* const counts = scratch + kHistogram;
  const unsigned each = digits / kThreads;
  const unsigned last = digits - 1 - threadIdx.x * each;
  unsigned own = 0;
  for (unsigned i = 0; i < each; ++i) own += counts[last - i];
  const unsigned known = threshold.larger;  // which one thread changes below, after the barriers of sum_before()
  unsigned total = 0;
  unsigned larger = known + sum_before(own, total);
  for (unsigned i = 0; i < each; ++i) {
    const unsigned equal = counts[last - i];
    counts[last - i] = 0;
    if (larger < k && larger + equal >= k) {
      threshold.key |= (last - i) << shift;
      threshold.larger = larger;
      threshold.equal = equal;
    }
    larger += equal;
  }
}

/// Which values of a warp's part of a tile are above the threshold, and which are equal to it: a bit for each. Zeros
/// are never chosen.
struct Found {
  unsigned above[kRuns];
  unsigned equal[kRuns];

  __device__ Found(const Values& tensor, std::uint32_t key) {
    for (unsigned run = 0; run < kRuns; ++run) {
      const std::size_t i = first() + run * kWarp;
      const std::uint32_t own = i < tensor.count ? key_of(tensor.data[i]) : 0;
      above[run] = __ballot_sync(kAllLanes, own > key ? 1 : 0);
      equal[run] = __ballot_sync(kAllLanes, own == key && key != 0 ? 1 : 0);
    }
  }
  /// The first value of the calling thread.
  __device__ static std::size_t first() {
    return blockIdx.x * kTile + threadIdx.x / kWarp * kWarp * kRuns + threadIdx.x % kWarp;
  }
  /// How many bits are set, for the first thread of a warp; else 0.
  __device__ static unsigned count(const unsigned* words) {
    unsigned bits = 0;
    for (unsigned run = 0; run < kRuns; ++run) bits += static_cast<unsigned>(__popc(words[run]));
    return threadIdx.x % kWarp == 0 ? bits : 0;
  }
};

/// Writes for each tile how many values are above the threshold, and behind these numbers how many are equal to it.
GOSSAMER_KERNEL gossamer_count_found(Values tensor, std::uint32_t* scratch) {
  const Found found(tensor, reinterpret_cast<const Threshold*>(scratch)->key);
  unsigned above = 0;
  unsigned equal = 0;
  sum_before(Found::count(found.above), above);
  sum_before(Found::count(found.equal), equal);
  if (threadIdx.x != 0) return;
  scratch[kTiles + blockIdx.x] = above;
  scratch[kTiles + gridDim.x + blockIdx.x] = equal;
}

/// Each number becomes the sum of those before it in its row. A block for each of two rows.
GOSSAMER_KERNEL gossamer_add_up(std::uint32_t* rows, unsigned length) {
  std::uint32_t* const row = rows + std::size_t{blockIdx.x} * length;
  unsigned sum = 0;
  for (unsigned start = 0; start < length; start += kThreads) {
    const unsigned i = start + threadIdx.x;
    unsigned total = 0;
    const unsigned before = sum_before(i < length ? row[i] : 0, total);
    if (i < length) row[i] = sum + before;
    sum += total;
  }
}

/// Moves the chosen values to the entries: all above the threshold, and the first of those equal to it.
GOSSAMER_KERNEL gossamer_take_found(Largest work, const std::uint32_t* scratch) {
  const Threshold threshold = *reinterpret_cast<const Threshold*>(scratch);
  const unsigned ties = threshold.key != 0 ? work.k - threshold.larger : 0;
  const Found found(work.values, threshold.key);
  const unsigned lane = threadIdx.x % kWarp;
  const std::uint32_t* const tile = scratch + kTiles + blockIdx.x;
  unsigned total = 0;
  unsigned above = sum_before(Found::count(found.above), total);
  unsigned equal = sum_before(Found::count(found.equal), total);
  above = tile[0] + __shfl_sync(kAllLanes, above, 0);
  equal = tile[gridDim.x] + __shfl_sync(kAllLanes, equal, 0);
  for (unsigned run = 0; run < kRuns; ++run) {
    const unsigned lower = (1U << lane) - 1;
    const unsigned above_before = above + static_cast<unsigned>(__popc(found.above[run] & lower));
    const unsigned equal_before = equal + static_cast<unsigned>(__popc(found.equal[run] & lower));
    const bool is_above = (found.above[run] >> lane & 1) != 0;
    const bool is_tie = (found.equal[run] >> lane & 1) != 0 && equal_before < ties;
    if (is_above || is_tie) {
      const unsigned at = above_before + (equal_before < ties ? equal_before : ties);
      const std::size_t i = Found::first() + run * kWarp;
      work.indices[at] = static_cast<std::uint32_t>(i);
      work.chosen[at] = work.values.data[i];
      work.values.data[i] = 0;
    }
    above += static_cast<unsigned>(__popc(found.above[run]));
    equal += static_cast<unsigned>(__popc(found.equal[run]));
  }
  // The last thread has counted all values before the end of the tensor.
  if (blockIdx.x + 1 == gridDim.x && threadIdx.x + 1 == kThreads) *work.entries = above + (equal < ties ? equal : ties);
}

/// Moves what is left of a chunk to the residual.
GOSSAMER_KERNEL gossamer_keep_rest(Values tensor, float back) {
  const std::size_t i = std::size_t{blockIdx.x} * kThreads + threadIdx.x;
  if (i >= tensor.count) return;
  if (tensor.residual != nullptr) tensor.residual[i] = __fmul_rn(back, tensor.data[i]);
  tensor.data[i] = 0;
}

GOSSAMER_KERNEL gossamer_put_entries(Scatter work) {
  const std::size_t i = std::size_t{blockIdx.x} * kThreads + threadIdx.x;
  if (i < work.entries) work.values.data[work.indices[i]] = __fadd_rn(0.0F, work.sums[i]);  // no −0
}

}  // namespace gossamer::cuda
