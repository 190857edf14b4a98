#pragma once

#include <cstddef>
#include <vector>

#include "lib/collectives/dimension.hpp"
#include "lib/engine/call.hpp"

/// Collectives that reduce nothing. Each is one coroutine. Their memory must stay valid until the coroutine ends.
namespace gossamer {

/// One record for each rank, all of the same size. The records lie in a block of Engine::memory().
struct Records {
  MutableBytes all;  ///< ranks × size bytes; this rank's record is number own_record()
  std::size_t size = 0;
};

/// Number of this rank's record. Records are in the order of the dimensions' digits, not of ranks.
std::size_t own_record(const std::vector<RankDimension>& dimensions) noexcept;

/// All-gather of small records. When the coroutine ends, `records.all` is complete, and all ranks have joined the call.
Task gather_records(Call& call, const std::vector<RankDimension>& dimensions, Phase phase, Records records);

/// Copies `data` from the rank with digits `root_digits` to all ranks, uncompressed. Segments are pipelined within each
/// dimension; dimensions follow one another.
Task broadcast(Call& call, const std::vector<RankDimension>& dimensions, std::vector<std::size_t> root_digits,
               MutableBytes data);

}  // namespace gossamer
