#include "lib/collectives/all_reduce.hpp"

#include <algorithm>

#include "lib/collectives/pipelines.hpp"

namespace gossamer {

AllReducePlan::AllReducePlan(const std::vector<RankDimension>& dimensions_of_rank, Codec& codec, const Shape& shape,
                             const AllReduceOptions& options)
    : dimensions(dimensions_of_rank),
      round(options.round),
      element_bytes(size_of(shape.dtype)),
      kind(reducer_kind(codec, options.gathered)) {
  const bool lossy = kind != ReducerKind::in_place;
  const std::size_t ranks = ranks_of(dimensions);
  framed = dimensions.size() > 1 && lossy;
  const std::size_t kept = dimensions.empty() ? 1 : dimensions.front().chunks_per_digit;
  const std::size_t message_chunks = !lossy || framed ? kept : 1;
  // A pipeline has two receives under way; only one if values travel in place and every dimension has two ranks. Codecs
  // also need two buffers for the messages they send, and frames need one that holds the finished chunks.
  const bool pairs =
      std::ranges::all_of(dimensions, [](const RankDimension& dimension) { return dimension.size == 2; });
  receive_buffers = !lossy && pairs ? 1 : 2;
  std::size_t messages = receive_buffers + (lossy ? 2 : 0) + (framed ? 1 : 0);
  reducer = {0, kept, ranks};
  const std::size_t payloads = (framed ? 1 : 0) + reducer_slots(kind, reducer);
  const std::size_t slots = (messages * message_chunks + payloads) * options.budget;
  const std::span<const double> shares = dimensions.size() == 1 ? dimensions.front().shares : std::span<const double>();
  partition = choose_partition(codec, shape, {ranks, slots, kind, options.message_bytes, shares});
  in_place = !lossy && !options.make_device_reducer;
  is_batched = lossy && !options.make_device_reducer;
  if (!lossy && !in_place) {
    // The partition is the same on all ranks, but messages of a tensor on a device need buffers.
    receive_buffers = 2;
    messages = 4;
  }
  reducer.chunk_count = partition.longest_chunk();
  payload_bytes = codec.max_payload(reducer.chunk_count);
  longest = (framed ? 1 : message_chunks) * reducer.chunk_count;
  message_bytes = message_chunks * (payload_bytes + (framed ? sizeof(std::uint32_t) : 0));
  slot_bytes =
      partition.pipelines * (messages * Slots::room_for(message_bytes) + payloads * Slots::room_for(payload_bytes));
}

AllReduce::AllReduce(Engine& engine, const std::vector<RankDimension>& dimensions, Codec& codec, const Shape& shape,
                     const AllReduceOptions& options)
    : plan_(dimensions, codec, shape, options) {
  if (options.slots == nullptr) own_slots_.emplace(plan_.slot_bytes);
  Slots& slots = options.slots != nullptr ? *options.slots : *own_slots_;
  slots.restart();
  const DType dtype = shape.dtype;
  const auto on_processor = [plan = &plan_, codec = &codec, dtype](Slots& memory) {
    return make_reducer(plan->kind, *codec, dtype, plan->reducer, memory);
  };
  pipelines_ = std::make_unique<Pipelines>(engine, plan_);
  for (std::size_t i = 0; i < plan_.partition.pipelines; ++i) {
    pipelines_->add(options.make_device_reducer ? options.make_device_reducer(plan_, slots) : on_processor(slots),
                    slots);
  }
  if (!options.make_device_reducer) pipelines_->add_when_far(on_processor);
}

AllReduce::~AllReduce() = default;

Task AllReduce::run(Call& call, Operands operands) {
  return pipelines_->run(call, operands);
}

}  // namespace gossamer
