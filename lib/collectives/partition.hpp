#pragma once

#include <cstddef>
#include <span>
#include <vector>

#include "base/sum_limits.hpp"
#include "compress/codec.hpp"
#include "lib/collectives/reducer.hpp"

namespace gossamer {

/// How a tensor is partitioned for an all-reduce. A *slab* is a contiguous range of the tensor that goes through
/// reduce-scatter and all-gather on its own. It has one *chunk* for each rank, which that rank finishes. Up to
/// `pipelines` slabs are under way at once, more between far hosts, so that the processor works on one while others are
/// transferred. When the ranks' contributions are gathered instead of summed, every chunk is the whole slab.
struct Partition {
  std::size_t count = 0;  ///< elements of the tensor
  std::size_t ranks = 1;
  std::size_t chunk_count = 0;  ///< elements of a full chunk; of unequal ones, on average
  std::size_t pipelines = 1;
  std::size_t grain = 1;  ///< chunks start at multiples of it, see Codec::grain()
  bool gathered = false;
  const Balanced* balanced = nullptr;  ///< the codec, if it chooses the borders of chunks; else null
  std::vector<double> borders = {};    ///< of unequal chunks: the part of a slab before each, and 1; else empty

  /// Most elements that a chunk can have.
  [[nodiscard]] std::size_t longest_chunk() const noexcept;
  [[nodiscard]] std::size_t slab_count() const noexcept { return gathered ? chunk_count : chunk_count * ranks; }
  [[nodiscard]] std::size_t slabs() const noexcept {
    return count == 0 ? 0 : (count + slab_count() - 1) / slab_count();
  }
  /// Chunks [first, first + chunks) of a slab, which are contiguous, as one Chunk. Its `data` is not set.
  [[nodiscard]] Chunk chunks(std::size_t slab, std::size_t first, std::size_t chunks) const noexcept;
};

/// What decides how much memory a pipeline needs.
struct PipelineNeeds {
  std::size_t ranks = 1;
  std::size_t slots = 1;  ///< buffers, each as long as a chunk's payload
  ReducerKind kind = ReducerKind::in_place;
  std::size_t message_bytes = limits::kMessageBytes;  ///< about as long should messages be
  std::span<const double> shares = {};                ///< see Dimension::shares
  bool wants_long_messages = false;                   ///< See limits::kLeastMessagesInSlots and kFusedMessagesInSlots.
};

/// Chooses chunks whose messages have the wanted length, if the tensor is long enough. All slots together take at most
/// a quarter of the tensor, unless the tensor is too small for that to matter, or up to limits::kMergeSlotBytes for
/// merges, or a few long messages.
Partition choose_partition(Codec& codec, const Shape& shape, const PipelineNeeds& needs);

}  // namespace gossamer
