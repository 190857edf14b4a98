#include "lib/team/codec_work.hpp"

#include <vector>

#include "base/deadline.hpp"
#include "compress/codec.hpp"
#include "compress/kernels/kernels.hpp"
#include "compress/staging.hpp"
#include "lib/collectives/reducer.hpp"

namespace gossamer {
namespace {

// Threads do not share chunks as short as these: only this thread's time is counted.
constexpr std::size_t kChunk = std::size_t{1} << 15;
constexpr std::size_t kChunks = 128;  // 16 MiB, more than a core's share of most caches

Chunk chunk_of(std::vector<float>& values) noexcept {
  return {reinterpret_cast<std::byte*>(values.data()), values.size()};
}

/// Chunk number `i` of the tensor, for a reducer.
Chunk chunk_at(std::size_t i) noexcept {
  return {.count = kChunk, .offset = i * kChunk, .index = i};
}

}  // namespace

double work_per_element(std::string_view spec) {
  const Shape shape{DType::float32, {kChunks * kChunk}};
  const CodecChoice choice = make_codec(spec, shape);
  Codec& codec = *choice.codec->stepwise();
  const ReducerKind kind = reducer_kind(codec, false);
  const ReducerSize size{.chunk_count = kChunk};
  const std::size_t slot_bytes = codec.max_payload(kChunk);
  const Buffer memory((2 + reducer_slots(kind, size)) * Slots::room_for(slot_bytes));
  Slots slots(memory.bytes());
  const std::unique_ptr<Reducer> reducer = make_reducer(kind, codec, shape.dtype, size, slots);

  std::vector<float> values(shape.count(), 1.0F);
  std::vector<float> theirs(kChunk, 1.0F);
  std::vector<float> residual(choice.error_feedback ? shape.count() : 0);
  codec.begin(chunk_of(values), {});
  const Bytes incoming = codec.encode(chunk_of(theirs), slots.take(slot_bytes));
  const MutableBytes outgoing = slots.take(slot_bytes);

  const double start = processor_seconds();
  if (kind != ReducerKind::in_place) {
    for (std::size_t i = 0; i < kChunks; ++i) {
      static_cast<void>(kernels::all_finite(std::span(values).subspan(i * kChunk, kChunk)));
    }
  }
  reducer->begin({.data = chunk_of(values).data,
                  .residual = residual.empty() ? nullptr : residual.data(),
                  .is_raw = true,
                  .check_finite = true});
  for (std::size_t i = 0; i < kChunks; ++i) reducer->pass(chunk_at(i), true, incoming, outgoing);
  for (std::size_t i = 0; i < kChunks; ++i) reducer->place(chunk_at(i), incoming);
  return (processor_seconds() - start) / static_cast<double>(shape.count());
}

double feedback_work_per_element() {
  std::vector<float> values(kChunks * kChunk, 1.0F);
  std::vector<float> residual(values.size());
  const auto part = [](std::vector<float>& all, std::size_t i) { return std::span(all).subspan(i * kChunk, kChunk); };
  const double start = processor_seconds();
  for (std::size_t i = 0; i < kChunks; ++i) static_cast<void>(kernels::all_finite(part(values, i)));
  for (std::size_t i = 0; i < kChunks; ++i) add_residual(part(values, i), part(residual, i), 1);
  for (std::size_t i = 0; i < kChunks; ++i) kernels::move_scaled(part(values, i), 1, part(residual, i));
  return (processor_seconds() - start) / static_cast<double>(values.size());
}

}  // namespace gossamer
