#pragma once

#include <string>
#include <vector>

#include "lib/collectives/reducer.hpp"

namespace gossamer {

/// What all ranks of a lossy all-reduce have decoded. From this a process that took no part makes the same result, for
/// as many bytes as the codec has sent.
struct SumTranscript {
  RandomStream shared;
  int ranks = 0;  ///< 0: no sum has written anything
  float mean = 1;
  std::vector<FinishedChunk> chunks;        ///< of a Codec
  std::vector<std::vector<float>> vectors;  ///< the sums of a LinearCodec
  /// Unless this is empty, the owners of shards have sent the chunks by a PayloadStream each, and the shards are rows
  /// of an array with these dimensions. A chunk then has the range of its shard, and the index of its message.
  std::vector<std::size_t> sharded_dims;

  /// Forgets what there is.
  SumTranscript& begin(const StepContext& context, float mean_of_call) {
    return *this = {context.shared, context.ranks, mean_of_call, {}, {}, {}};
  }
  [[nodiscard]] bool is_empty() const noexcept { return ranks == 0; }
  /// The same bytes on all ranks.
  [[nodiscard]] std::vector<std::byte> encode(const std::string& codec);
  /// Whether replay() makes the bits of `result`: some codecs decode with memory of earlier calls.
  [[nodiscard]] static bool gives(Bytes encoded, const Shape& shape, Bytes result);
  /// Writes the result. Throws `corrupt`.
  static void replay(Bytes encoded, const Shape& shape, MutableBytes result);
};

}  // namespace gossamer
