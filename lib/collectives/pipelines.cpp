#include "lib/collectives/pipelines.hpp"

#include <algorithm>
#include <exception>
#include <new>

#include "lib/engine/data_error.hpp"

namespace gossamer {

void Pipelines::add(std::unique_ptr<Reducer> reducer, Slots& slots) {
  pipelines_.push_back(std::make_unique<Pipeline>(engine_, plan_, std::move(reducer), slots));
}

Pipeline* Pipelines::next(std::size_t busy, Call& call, const Operands& operands) {
  if (busy < plan_.partition.pipelines) return pipelines_[busy].get();
  if (busy == Tag::kMaxPipelines || !make_reducer_ || !engine_.schedule().is_far()) return nullptr;
  if (busy < pipelines_.size()) return pipelines_[busy].get();
  try {
    auto slots = std::make_unique<Slots>(plan_.slot_bytes / plan_.partition.pipelines);
    std::unique_ptr<Reducer> reducer = make_reducer_(*slots);
    pipelines_.push_back(std::make_unique<Pipeline>(engine_, plan_, std::move(reducer), *slots, std::move(slots)));
  } catch (const std::bad_alloc&) {
    return nullptr;  // the others will do
  }
  pipelines_.back()->begin(call, operands);
  return pipelines_.back().get();
}

Task Pipelines::run(Call& call, Operands operands) {
  for (const auto& pipeline : pipelines_) pipeline->begin(call, operands);
  const std::size_t slabs = plan_.partition.slabs();
  std::exception_ptr error;
  std::size_t begun = 0;
  std::size_t busy = 0;
  while (busy > 0 || begun < slabs) {
    for (; begun < slabs; ++begun, ++busy) {
      Pipeline* const pipeline = next(busy, call, operands);
      if (pipeline == nullptr) break;
      pipeline->start(begun);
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
