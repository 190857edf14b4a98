#include "lib/collectives/reducer.hpp"

#include <limits>

#include "base/error.hpp"
#include "compress/kernels/kernels.hpp"
#include "lib/collectives/block_reducer.hpp"
#include "lib/collectives/fused_reducer.hpp"
#include "lib/collectives/lossy_reducer.hpp"

namespace gossamer {
namespace {

std::size_t nonzeros(std::span<const float> values) noexcept {
  return values.size() - static_cast<std::size_t>(std::count(values.begin(), values.end(), 0.0F));
}

/// Sends values uncompressed, from and into the memory of the tensor.
class InPlaceReducer final : public OperandsReducer {
 public:
  InPlaceReducer(InPlaceCodec& codec, DType dtype) noexcept : OperandsReducer(dtype), codec_(codec) {}

  Bytes partial_sum(Chunk chunk, bool fresh, MutableBytes slot) override {
    return codec_.encode(touch(chunk, fresh), slot);
  }
  void keep(Chunk chunk, bool fresh, Bytes incoming) override { codec_.accumulate(incoming, 1, touch(chunk, fresh)); }
  Bytes finish(Chunk chunk, bool fresh, MutableBytes slot) override {
    chunk = touch(chunk, fresh);
    const Bytes payload = codec_.encode(chunk, slot);
    const bool finite = operands_.result_scale != 1 ? codec_.rescale(operands_.result_scale, chunk)
                                                    : !operands_.check_finite || kernels::all_finite(dtype_, payload);
    if (operands_.check_finite && !finite) {
      finite_ = false;
      codec_.mark_nonfinite(chunk);
    }
    return payload;
  }
  void place(Chunk chunk, Bytes payload) override {
    chunk = in_memory(chunk);
    if (payload.size() != chunk.count * size_of(dtype_)) {
      fail(Status::corrupt, "a chunk of ", chunk.count, " ", name_of(dtype_), " values arrived as ", payload.size(),
           " bytes");
    }
    if (operands_.check_finite && codec_.marked_nonfinite(chunk)) finite_ = false;
  }

 private:
  InPlaceCodec& codec_;
};

/// Decode, add, encode again.
class ReencodeReducer final : public LossyReducer {
 public:
  using LossyReducer::LossyReducer;

  Bytes partial_sum(Chunk chunk, bool fresh, MutableBytes slot) override { return encode(touch(chunk, fresh), slot); }
  void keep(Chunk chunk, bool fresh, Bytes incoming) override {
    chunk = touch(chunk, fresh);
    if (is_not_finite(incoming) && chunk.count > 0) {
      chunk.floats()[0] = std::numeric_limits<float>::quiet_NaN();
    } else {
      codec_.accumulate(incoming, 1, chunk);
    }
  }
};

/// Sends no partial sums: here a "chunk" is one rank's contribution to the whole slab. When all contributions have
/// arrived, every rank adds them up in the same order.
class GatherReducer final : public LossyReducer {
 public:
  GatherReducer(Codec& codec, const ReducerSize& size, Slots& slots) : LossyReducer(codec), contributions_(size.ranks) {
    for (Contribution& each : contributions_) each.slot = slots.take(codec.max_payload(size.chunk_count));
  }

  Bytes partial_sum(Chunk, bool, MutableBytes) override { refuse(); }
  void keep(Chunk, bool, Bytes) override { refuse(); }

  Bytes finish(Chunk chunk, bool, MutableBytes slot) override {
    chunk = touch(chunk, true);
    const Bytes payload = encode(chunk, slot);
    place(chunk, payload);
    return payload;
  }
  void place(Chunk chunk, Bytes payload) override {
    note_finished(chunk, payload);
    slab_ = chunk;
    Contribution& theirs = contributions_[chunk.index];
    if (payload.size() > theirs.slot.size()) {
      fail(Status::corrupt, "a contribution of ", chunk.count, " values arrived as ", payload.size(), " bytes");
    }
    std::copy(payload.begin(), payload.end(), theirs.slot.begin());
    theirs.payload = theirs.slot.first(payload.size());
  }
  void settle() override {
    for (const Contribution& each : contributions_) finite_ = finite_ && !is_not_finite(each.payload);
    if (!finite_) return;
    const Chunk chunk = in_memory(slab_);
    move_dropped(chunk);
    for (const Contribution& each : contributions_) {
      codec_.accumulate(each.payload, 1, chunk);
    }
    if (operands_.entries != nullptr) operands_.entries->sum += nonzeros(chunk.floats());
    if (operands_.check_finite && !kernels::all_finite(chunk.floats())) finite_ = false;
  }

 private:
  struct Contribution {
    MutableBytes slot;
    Bytes payload;
  };

  [[noreturn]] static void refuse() { fail(Status::internal, "partial sums where contributions are gathered"); }

  std::vector<Contribution> contributions_;  // by rank
  Chunk slab_;
};

}  // namespace

ReducerKind reducer_kind(Codec& codec, bool gathered) noexcept {
  if (gathered) return ReducerKind::gather;
  if (codec.in_place() != nullptr) return ReducerKind::in_place;
  if (const BlockCodec* const blocks = codec.in_blocks(); blocks != nullptr && blocks->fused_format())
    return ReducerKind::fused;
  return codec.mergeable() != nullptr ? ReducerKind::merge : ReducerKind::re_encode;
}

std::size_t reducer_slots(ReducerKind kind, const ReducerSize& size) noexcept {
  if (kind == ReducerKind::gather) return size.ranks;
  return kind == ReducerKind::merge ? 2 + size.kept_chunks : 0;
}

std::unique_ptr<Reducer> make_reducer(ReducerKind kind, Codec& codec, DType dtype, const ReducerSize& size,
                                      Slots& slots) {
  switch (kind) {
    case ReducerKind::in_place:
      return std::make_unique<InPlaceReducer>(*codec.in_place(), dtype);
    case ReducerKind::merge:
      return std::make_unique<MergeReducer>(*codec.mergeable(), size, slots);
    case ReducerKind::gather:
      return std::make_unique<GatherReducer>(codec, size, slots);
    case ReducerKind::fused:
    case ReducerKind::re_encode:
      break;
  }
  BlockCodec* const blocks = codec.in_blocks();
  if (blocks == nullptr) return std::make_unique<ReencodeReducer>(codec);
  if (const auto format = blocks->fused_format()) return std::make_unique<FusedReducer>(*blocks, *format);
  return std::make_unique<BlockReducer>(*blocks);
}

}  // namespace gossamer
