#include "lib/collectives/fused_reducer.hpp"

#include <limits>

namespace gossamer {

Bytes FusedReducer::partial_sum(Chunk chunk, bool fresh, MutableBytes slot) {
  return encode(kernels::Sweep::pass, chunk, fresh, {}, slot);
}

Bytes FusedReducer::pass(Chunk chunk, bool fresh, Bytes incoming, MutableBytes slot) {
  return encode(kernels::Sweep::pass, chunk, fresh, incoming, slot);
}

/// The hop that encodes the sum finds out whether it is finite.
void FusedReducer::keep(Chunk chunk, bool fresh, Bytes incoming) {
  if (!is_not_finite(incoming)) {
    static_cast<void>(kernels::sweep(kernels::Sweep::keep, hop_of(chunk, fresh, incoming)));
  } else if (chunk.count > 0) {
    touch(chunk, fresh).floats()[0] = std::numeric_limits<float>::quiet_NaN();
  }
}

Bytes FusedReducer::finish(Chunk chunk, bool fresh, MutableBytes slot) {
  return encode(kernels::Sweep::finish, chunk, fresh, {}, slot);
}

Bytes FusedReducer::finish_with(Chunk chunk, bool fresh, Bytes incoming, MutableBytes slot) {
  return encode(kernels::Sweep::finish, chunk, fresh, incoming, slot);
}

void FusedReducer::place(Chunk chunk, Bytes payload) {
  note_finished(chunk, payload);
  if (is_not_finite(payload) || !kernels::sweep(kernels::Sweep::place, hop_of(chunk, false, payload))) finite_ = false;
}

kernels::Hop FusedReducer::hop_of(Chunk chunk, bool fresh, Incoming incoming) {
  chunk = in_memory(chunk);
  if (fresh && operands_.loader) operands_.loader(chunk);
  kernels::Hop hop{.format = format_,
                   .block = codec_.block_for(chunk.count),
                   .values = chunk.floats(),
                   .residual = residual_of(chunk).data(),
                   .input_scale = operands_.input_scale,
                   .is_raw = fresh && operands_.is_raw};
  if (incoming) {
    const BlockCodec::Blocks<Bytes> in = codec_.open_payload(*incoming, chunk.count);
    hop.in = {in.floats.data(), in.codes.data()};
  }
  return hop;
}

Bytes FusedReducer::encode(kernels::Sweep kind, Chunk chunk, bool fresh, Incoming incoming, MutableBytes slot) {
  Bytes payload = kNotFinite;
  if (!incoming || !is_not_finite(*incoming)) {
    kernels::Hop hop = hop_of(chunk, fresh, incoming);
    const BlockCodec::Blocks<MutableBytes> out = codec_.begin_payload(chunk.count, slot);
    hop.out = {out.floats.data(), out.codes.data()};
    if (kernels::sweep(kind, hop)) payload = slot.first(codec_.max_payload(chunk.count));
  }
  if (kind == kernels::Sweep::finish) {
    note_finished(chunk, payload);
    finite_ = finite_ && !is_not_finite(payload);
  }
  return payload;
}

}  // namespace gossamer
