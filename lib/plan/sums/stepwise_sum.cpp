#include "lib/plan/sums/stepwise_sum.hpp"

#include <algorithm>
#include <cmath>

#include "compress/kernels/hop_kernels.hpp"
#include "lib/plan/sums/sum_transcript.hpp"

namespace gossamer {
namespace {

// Only exact plans measure densities. After this number of calls under other plans, a call takes an exact one.
constexpr std::uint32_t kStale = 32;

}  // namespace

bool StepwiseSum::is_fused(const TensorState& state) noexcept {
  const ReductionPlan& plan = state.plans.front();
  return state.plans.size() == 1 && reducer_kind(*plan.codec->stepwise(), plan.gathered) == ReducerKind::fused;
}

StepwiseSum::StepwiseSum(const SumRanks& ranks, const Shape& shape, TensorState& state)
    : LossySum(shape, state, !is_fused(state) || kernels::needs_floats(shape.dtype)), dimensions_(ranks.summed()) {
  std::vector<AllReducePlan> needs;
  for (const ReductionPlan& plan : state_.plans) {
    Codec& of_plan = *plan.codec->stepwise();
    const AllReduceOptions options{.gathered = plan.gathered,
                                   .message_bytes = ranks.message_bytes_for(of_plan),
                                   .saves_memory = ranks.team.shortcuts.are_far()};
    needs.emplace_back(ranks.dimensions_for(of_plan, shape.count()), of_plan, shape_, options);
  }
  slots_.emplace(ranks.team.engine->memory(),
                 std::ranges::max_element(needs, {}, &AllReducePlan::slot_bytes)->slot_bytes);
  for (const AllReducePlan& each : needs) {
    all_reduces_.push_back(std::make_unique<AllReduce>(*ranks.team.engine, each, &*slots_));
  }
  if (!codec().maxima().empty()) maxima_ = std::make_unique<MaximaExchange>(ranks, codec().maxima().size());
  if (chooses()) choose({});
}

std::size_t StepwiseSum::memory_bytes() const noexcept {
  return LossySum::memory_bytes() + slots_->size() + (maxima_ ? maxima_->memory_bytes() : 0);
}

/// A codec that sends the largest values gets them from here: so the sum of tensor and residual need not be stored
/// before the result arrives.
bool StepwiseSum::look(std::span<const float> tensor) {
  const SendsLargest* const sender = codec().sends_largest();
  largest_known_ = sender != nullptr && !state_.residual.empty() &&
                   selector_.choose_sums(tensor, state_.residual, sender->number_of_largest(tensor.size()), largest_);
  return largest_known_;
}

Task StepwiseSum::run(Call& call, std::byte* data, double mean, SumContext context) {
  if (dtype_ != DType::float32 && is_fused(state_))
    return sum_other_type(call, data, static_cast<float>(mean), context);
  return LossySum::run(call, data, mean, context);
}

/// For a mean, inputs are divided before the sum, so that payloads of few bits do not overflow.
Operands StepwiseSum::operands_for(std::byte* data, float mean, SumContext& context) {
  context.step.input_scale = mean;
  return {.data = data,
          .residual = state_.residual.empty() ? nullptr : state_.residual.data(),
          .input_scale = mean,
          .check_finite = true,
          .finished = context.transcript != nullptr ? &context.transcript->begin(context.step, mean).chunks : nullptr,
          .feedback = context.step.feedback};
}

/// Codecs with fused kernels keep no state, and never see the tensor.
Task StepwiseSum::sum_other_type(Call& call, std::byte* data, float mean, SumContext context) {
  Operands operands = operands_for(data, mean, context);
  operands.is_raw = true;
  operands.dtype = dtype_;
  operands.floats = staged_.empty() ? nullptr : staged_.data();
  return all_reduces_.front()->run(call, operands);
}

Task StepwiseSum::sum_floats(Call& call, std::span<float> tensor, float mean, SumContext context) {
  const Chunk chunk{reinterpret_cast<std::byte*>(tensor.data()), tensor.size()};
  const std::span<float> residual(state_.residual);
  Entries entries;
  Operands operands = operands_for(chunk.data, mean, context);
  operands.entries = chooses() ? &entries : nullptr;
  {
    const Stopwatch watch(call.time.encode);
    state_.codec().stepwise()->condition(chunk, context.step);  // the first plan's codec has the momentum for all plans
    if (!residual.empty()) codec().note_feedback(context.step);
    if (SendsLargest* const sender = largest_known_ ? codec().sends_largest() : nullptr) {
      add_residual(largest_.values(), {}, mean);
      sender->take_largest(largest_.indices(), largest_.values());
      operands.sent = largest_.indices();
    } else if (codec().surveys()) {
      add_residual(tensor, residual, mean);
      codec().begin(chunk, context.step);
    } else {
      codec().begin(chunk, context.step);
      operands.is_raw = true;
    }
  }
  if (maxima_) co_await maxima_->run(call, codec().maxima());
  co_await all_reduces_[taken_]->run(call, operands);
  ++calls_;
  if (chooses()) note_density(entries);
  if (Balanced* balanced = codec().balanced()) {
    const Stopwatch watch(call.time.decode);
    balanced->learn(tensor);
  }
}

void StepwiseSum::choose(const Measured& all) {
  density_.reset();
  if (all.own > 0 && all.sum > 0) density_ = {static_cast<double>(all.own), static_cast<double>(all.sum)};
  std::vector<ReductionPlan>& plans = state_.plans;
  // There is no hysteresis, since changing costs nothing: the plans share their slots and the residual.
  // Rounded to whole bytes, so that the ranks choose alike even if the mathematical functions of their hosts differ in
  // the last digits.
  for (ReductionPlan& plan : plans) plan.bytes = std::round(predicted_bytes(plan, shape_, dimensions_, density_));
  const bool must_measure = all.age >= kStale || (all.age > 0 && !density_);
  const ReductionPlan& best = cheapest(plans);
  const ReductionPlan& plan = must_measure && !best.exact ? cheapest(plans, true) : best;
  const auto taken = static_cast<std::size_t>(&plan - plans.data());
  if (taken != taken_) since_ = calls_ + 1;
  taken_ = taken;
}

/// Measures densities under exact plans only: the partial sums of an inexact plan do not show how dense exact ones
/// would be.
void StepwiseSum::note_density(const Entries& entries) noexcept {
  ++state_.measured.age;
  if (!state_.plans[taken_].exact) return;
  const auto count = static_cast<float>(std::max<std::size_t>(shape_.count(), 1));
  state_.measured = {static_cast<float>(entries.own) / count, static_cast<float>(entries.sum) / count, 0};
}

std::string StepwiseSum::describe() const {
  if (!chooses()) return "";
  std::string text = sentence("takes ", state_.plans[taken_].name, " since call ", since_);
  if (density_) text += sentence(", by densities ", density_->own, " of a rank and ", density_->sum, " of the sum");
  text += "; bytes predicted:";
  for (const ReductionPlan& plan : state_.plans) {
    text += sentence(" ", plan.name, " ", static_cast<std::uint64_t>(plan.bytes), plan.exact ? "" : " (counts double)");
  }
  return text;
}

}  // namespace gossamer
