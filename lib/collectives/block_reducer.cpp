#include "lib/collectives/block_reducer.hpp"

#include <atomic>
#include <limits>

#include "compress/kernels/kernels.hpp"

namespace gossamer {

template <typename Work>
void BlockReducer::for_pieces(Chunk chunk, const Work& work) const noexcept {
  blocks_.for_pieces(chunk.count, [&](std::size_t first, std::size_t size) {
    work(in_memory({nullptr, size, chunk.offset + first}), first);
  });
}

Bytes BlockReducer::encode_sum(Chunk chunk, bool fresh, const Incoming& incoming, MutableBytes slot) {
  const BlockCodec::Blocks<MutableBytes> out = blocks_.begin_payload(chunk.count, slot);
  // Order of memory: share_work() puts all stores to this flag before its return.
  std::atomic<bool> finite{true};
  for_pieces(chunk, [&](Chunk piece, std::size_t first) {
    touch(piece, fresh);
    if (incoming) blocks_.add_piece(*incoming, first, 1, piece.floats());
    if (!kernels::all_finite(piece.floats())) {
      finite = false;
      return;
    }
    blocks_.encode_piece(piece, first, out);
    if (operands_.residual != nullptr) blocks_.add_piece({out.block, out.floats, out.codes}, first, -1, piece.floats());
  });
  return finite ? Bytes(slot.first(blocks_.max_payload(chunk.count))) : Bytes(kNotFinite);
}

Bytes BlockReducer::pass(Chunk chunk, bool fresh, Bytes incoming, MutableBytes slot) {
  if (is_not_finite(incoming)) return kNotFinite;
  return encode_sum(chunk, fresh, blocks_.open_payload(incoming, chunk.count), slot);
}

void BlockReducer::keep(Chunk chunk, bool fresh, Bytes incoming) {
  if (is_not_finite(incoming)) {
    chunk = touch(chunk, fresh);
    if (chunk.count > 0) chunk.floats()[0] = std::numeric_limits<float>::quiet_NaN();
    return;
  }
  const BlockCodec::Blocks<Bytes> in = blocks_.open_payload(incoming, chunk.count);
  for_pieces(chunk, [&](Chunk piece, std::size_t first) {
    touch(piece, fresh);
    blocks_.add_piece(in, first, 1, piece.floats());
  });
}

void BlockReducer::place(Chunk chunk, Bytes payload) {
  note_finished(chunk, payload);
  if (is_not_finite(payload)) {
    finite_ = false;
    return;
  }
  const BlockCodec::Blocks<Bytes> in = blocks_.open_payload(payload, chunk.count);
  // Order of memory: share_work() puts all stores to this flag before its return.
  std::atomic<bool> finite{true};
  for_pieces(chunk, [&](Chunk piece, std::size_t first) {
    move_dropped(piece);
    blocks_.add_piece(in, first, 1, piece.floats());
    if (operands_.check_finite && !kernels::all_finite(piece.floats())) finite = false;
  });
  finite_ = finite_ && finite;
}

}  // namespace gossamer
