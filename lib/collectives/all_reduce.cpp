#include "lib/collectives/all_reduce.hpp"

#include <algorithm>
#include <exception>
#include <new>

#include "lib/collectives/pipeline.hpp"
#include "lib/engine/data_error.hpp"

namespace gossamer {

AllReducePlan::AllReducePlan(const std::vector<RankDimension>& dimensions_of_rank, Codec& codec_of_tensor,
                             const Shape& shape, const AllReduceOptions& options)
    : dimensions(dimensions_of_rank),
      codec(codec_of_tensor),
      round(options.round),
      on_device(options.on_device),
      dtype(shape.dtype),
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
  const bool wants_long_messages = (!lossy || kind == ReducerKind::fused) && !options.saves_memory;
  partition = choose_partition(codec, shape, {ranks, slots, kind, options.message_bytes, shares, wants_long_messages});
  in_place = !lossy && !on_device;
  is_batched = lossy && !on_device;
  if (!lossy && !in_place) {
    // The partition is the same on all ranks, but messages of a tensor on a device need buffers.
    receive_buffers = 2;
    messages = 4;
  }
  reducer.chunk_count = partition.longest_chunk();
  payload_bytes = codec.max_payload(reducer.chunk_count);
  longest = (framed ? 1 : message_chunks) * reducer.chunk_count;
  message_bytes = message_chunks * (payload_bytes + (framed ? sizeof(std::uint32_t) : 0));
  const std::size_t of_pipeline = messages * Slots::room_for(message_bytes) + payloads * Slots::room_for(payload_bytes);
  // A slab that waits for its turn needs only the slot of its first receive.
  if (wants_long_messages && is_batched && !dimensions.empty())
    pooled_bytes = of_pipeline - Slots::room_for(message_bytes);
  slot_bytes = partition.pipelines * (of_pipeline - pooled_bytes);
}

AllReduce::AllReduce(Engine& engine, AllReducePlan plan, Slots* shared, MakeReducer make)
    : engine_(engine), plan_(std::move(plan)), make_reducer_(std::move(make)) {
  Slots& slots = shared != nullptr ? *shared : own_slots_.emplace(engine.memory(), plan_.slot_bytes);
  slots.restart();
  for (std::size_t i = 0; i < plan_.partition.pipelines; ++i) {
    pipelines_.push_back(std::make_unique<Pipeline>(engine, plan_, reducer_in(slots), slots));
  }
  if (plan_.on_device) make_reducer_ = nullptr;  // No pipeline is added later, so `make` may refer to locals.
}

AllReduce::~AllReduce() = default;

std::unique_ptr<Reducer> AllReduce::reducer_in(Slots& slots) const {
  if (make_reducer_) return make_reducer_(slots);
  return make_reducer(plan_.kind, plan_.codec, plan_.dtype, plan_.reducer, slots);
}

Pipeline* AllReduce::next(std::size_t busy, Call& call, const Operands& operands) {
  if (busy < plan_.partition.pipelines) return pipelines_[busy].get();
  static_assert(limits::kFarPipelines <= Tag::kMaxPipelines);
  if (busy == limits::kFarPipelines || plan_.on_device || !engine_.schedule().is_far()) return nullptr;
  if (busy < pipelines_.size()) return pipelines_[busy].get();
  try {
    const std::size_t bytes = plan_.slot_bytes / plan_.partition.pipelines + plan_.pooled_bytes;
    auto slots = std::make_unique<Slots>(engine_.memory(), bytes);
    std::unique_ptr<Reducer> reducer = reducer_in(*slots);
    pipelines_.push_back(std::make_unique<Pipeline>(engine_, plan_, std::move(reducer), *slots, std::move(slots)));
  } catch (const std::bad_alloc&) {
    return nullptr;  // the others will do
  }
  pipelines_.back()->begin(call, operands);
  return pipelines_.back().get();
}

Task AllReduce::run(Call& call, Operands operands) {
  for (const auto& pipeline : pipelines_) pipeline->begin(call, operands);
  const std::size_t slabs = plan_.partition.slabs();
  std::exception_ptr error;
  std::size_t begun = 0;
  std::size_t busy = 0;
  while (busy > 0 || begun < slabs) {
    try {
      for (; begun < slabs; ++begun, ++busy) {
        Pipeline* const pipeline = next(busy, call, operands);
        if (pipeline == nullptr) break;
        pipeline->start(begun);
      }
    } catch (...) {
      if (busy == 0) throw;
      error = std::current_exception();
      engine_.tell_others_of_exception();  // That ends the busy pipelines, which refer to this coroutine.
      begun = slabs;
    }
    Pipeline& oldest = *pipelines_.front();
    try {
      co_await oldest.task.joined();
    } catch (...) {
      if (!error) error = std::current_exception();
      begun = slabs;
    }
    oldest.task = Task();
    if (begun == slabs) oldest.end();
    std::rotate(pipelines_.begin(), pipelines_.begin() + 1, pipelines_.end());
    --busy;
  }
  if (error) std::rethrow_exception(error);
  const bool finite = std::ranges::all_of(pipelines_, [](const auto& pipeline) { return pipeline->finite(); });
  std::erase_if(pipelines_, [](const auto& pipeline) { return pipeline->is_extra(); });
  if (!finite) fail_for_sum(call.name());
}

}  // namespace gossamer
