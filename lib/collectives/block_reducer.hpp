#pragma once

#include "compress/dense_codec.hpp"
#include "lib/collectives/lossy_reducer.hpp"

namespace gossamer {

/// Decodes, adds and encodes again, piece by piece: a piece of the chunk is completed, added to, encoded and freed of
/// the values that were sent while it is in the cache. For codecs with blocks that have no fused kernel.
class BlockReducer final : public LossyReducer {
 public:
  explicit BlockReducer(BlockCodec& codec) noexcept : LossyReducer(codec), blocks_(codec) {}

  Bytes partial_sum(Chunk chunk, bool fresh, MutableBytes slot) override { return encode_sum(chunk, fresh, {}, slot); }
  Bytes pass(Chunk chunk, bool fresh, Bytes incoming, MutableBytes slot) override;
  void keep(Chunk chunk, bool fresh, Bytes incoming) override;
  void place(Chunk chunk, Bytes payload) override;

 private:
  using Incoming = std::optional<BlockCodec::Blocks<Bytes>>;

  /// Encodes the sum of this rank's values and the incoming ones.
  Bytes encode_sum(Chunk chunk, bool fresh, const Incoming& incoming, MutableBytes slot);
  /// Calls work(part of the chunk, its first value in the chunk), on several threads if any are free.
  template <typename Work>
  void for_pieces(Chunk chunk, const Work& work) const noexcept;

  BlockCodec& blocks_;
};

}  // namespace gossamer
