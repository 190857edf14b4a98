#include "lib/tensor/late_rounds.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "lib/plan/convert.hpp"

namespace gossamer {
namespace {

/// Calls work(values, block, first byte) for each block of `values`. The block has the values in `precision`, and
/// begins at that byte of an array of this precision.
template <typename Work>
void by_precise_blocks(DType type, MutableBytes values, DType precision, const Work& work) noexcept {
  std::array<double, 1024> room;
  const std::size_t count = values.size() / size_of(type);
  for (std::size_t first = 0; first < count; first += room.size()) {
    const std::size_t length = std::min(room.size(), count - first);
    const MutableBytes part = values.subspan(first * size_of(type), length * size_of(type));
    const MutableBytes block = std::as_writable_bytes(std::span(room)).first(length * size_of(precision));
    convert_values(type, part, precision, block);
    work(part, block, first * size_of(precision));
  }
}

}  // namespace

LateRounds::LateRounds(Plan& plan, std::unique_ptr<ModelExchange> rounds)
    : plan_(plan),
      rounds_(std::move(rounds)),
      precision_(CommonModel::precision_for(plan.shape().dtype)),
      copy_(plan.shape().bytes()),
      result_(plan.shape().count() * size_of(precision_)),
      round_call_(*plan.team().engine, plan.name()) {}

Task LateRounds::run(Call& call, const CallData& model, MixStep step) {
  co_await background_.arrive(call);
  const std::exception_ptr failure = background_.take_failure();
  plan_.team().expect_working();
  if (!model.refusal) {  // Otherwise the data are not the model, and a later call applies the result.
    const Stopwatch watch(call.time.decode);
    add_late_round({model.data, copy_.size()});
    clear_result();
  }
  // Ranks that are no neighbours of a NaN go on. So this rank makes the round that is due, even after a failure.
  const GossipChoice& choice = plan_.team().gossip;
  if (step.flushes || step.number < choice.every_from) {
    co_await rounds_->run(call, model, step);
  } else if (choice.exchanges(step.number)) {
    const Stopwatch watch(call.time.encode);
    begin(call.tag, model, step);
  }
  model.refusal.throw_if_any();
  if (failure) std::rethrow_exception(failure);
}

void LateRounds::begin(Tag tag, const CallData& model, MixStep step) {
  if (!model.refusal) {
    std::copy_n(model.data, copy_.size(), copy_.begin());
    add_copy_to_result(-1);
  }
  round_call_.begin("gossip", tag, Needs::neighbours);
  background_.start(make_round(round_call_, model.refusal, step), round_call_);
}

/// The call with a refusal has failed already, and has left the last result.
Task LateRounds::make_round(Call& call, DataRefusal refusal, MixStep step) {
  const CallData copy{copy_.data(), refusal};
  try {
    co_await rounds_->run(call, copy, step);
    add_copy_to_result(1);
  } catch (const Error& error) {
    if (!refusal) clear_result();
    if (!refusal || !is_about_data(error)) throw;
  }
}

void LateRounds::add_copy_to_result(double factor) noexcept {
  const MutableBytes result(result_);
  by_precise_blocks(plan_.shape().dtype, copy_, precision_, [&](MutableBytes, MutableBytes block, std::size_t at) {
    kernels::add_scaled(precision_, result.subspan(at, block.size()), block, factor);
  });
}

void LateRounds::add_late_round(MutableBytes model) const noexcept {
  const DType type = plan_.shape().dtype;
  const Bytes result(result_);
  by_precise_blocks(type, model, precision_, [&](MutableBytes part, MutableBytes block, std::size_t at) {
    kernels::add_scaled(precision_, block, result.subspan(at, block.size()), 1);
    convert_values(precision_, block, type, part);
  });
}

void LateRounds::clear_result() noexcept {
  std::ranges::fill(result_, std::byte{0});
}

void LateRounds::forget_late_exchange() noexcept {
  clear_result();
  background_.take_failure();
}

GossipState LateRounds::state() {
  GossipState state = rounds_->state();
  state.memory.push_back({"late.round", Memory::Kind::own, result_, size_of(precision_), {0, plan_.shape().count()}});
  return state;
}

std::size_t LateRounds::memory_bytes() const noexcept {
  return rounds_->memory_bytes() + copy_.size() + result_.size();
}

}  // namespace gossamer
