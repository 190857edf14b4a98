#include "lib/tensor/late_exchange.hpp"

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

LateExchange::LateExchange(Plan& plan, std::unique_ptr<ModelExchange> rounds)
    : plan_(plan),
      rounds_(std::move(rounds)),
      precision_(CommonModel::precision_for(plan.shape().dtype)),
      copy_(plan.shape().bytes()),
      result_(plan.shape().count() * size_of(precision_) / sizeof(float)),
      background_(*plan.team().engine, plan.name()) {}

Task LateExchange::run(Call& call, const CallData& model, MixStep step) {
  co_await arrive(call);
  if (!std::exchange(is_counted_, true)) call.add(background_);
  const std::exception_ptr failure = std::exchange(failure_, nullptr);
  plan_.team().expect_working();
  if (!model.refusal) {  // Otherwise the data are not the model, and a later call applies the result.
    const Stopwatch watch(call.time.decode);
    add_result({model.data, copy_.size()});
    forget_result();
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

Task LateExchange::arrive(CoroutineHome& /*home*/) {
  if (!under_way_) co_return;
  co_await under_way_->joined();
  under_way_.reset();
}

void LateExchange::wait() {
  const std::lock_guard lock(waiting_);
  if (!under_way_) return;
  const TimeBlocked::Span blocked(plan_.team().observations->blocked);
  CoroutineHome home;  // The driving thread may be making frames in the calls.
  plan_.team().engine->run(home, arrive(home));
}

void LateExchange::begin(Tag tag, const CallData& model, MixStep step) {
  if (!model.refusal) {
    std::copy_n(model.data, copy_.size(), copy_.begin());
    add_copy_to_result(-1);
  }
  background_.begin("gossip", tag, Needs::neighbours);
  is_counted_ = false;
  under_way_.emplace(make_round(background_, model.refusal, step)).start();
}

/// Outlives the call that starts it, so no job of the engine sees its failure.
Task LateExchange::make_round(Call& call, DataRefusal refusal, MixStep step) {
  call.engine.hold();
  const CallData copy{copy_.data(), refusal};
  try {
    co_await rounds_->run(call, copy, step);
    add_copy_to_result(1);
  } catch (const Error& error) {
    if (!is_about_data(error)) call.engine.tell_others_of_exception();
    if (!refusal) {  // The call with the refusal has failed already, and has left the last result.
      forget_result();
      failure_ = std::current_exception();
    }
  } catch (...) {
    call.engine.tell_others_of_exception();
    failure_ = std::current_exception();
  }
  call.engine.release();
}

void LateExchange::add_copy_to_result(double factor) noexcept {
  const MutableBytes result = std::as_writable_bytes(std::span(result_));
  by_precise_blocks(plan_.shape().dtype, copy_, precision_, [&](MutableBytes, MutableBytes block, std::size_t at) {
    kernels::add_scaled(precision_, result.subspan(at, block.size()), block, factor);
  });
}

void LateExchange::add_result(MutableBytes model) const noexcept {
  const DType type = plan_.shape().dtype;
  const Bytes result = std::as_bytes(std::span(result_));
  by_precise_blocks(type, model, precision_, [&](MutableBytes part, MutableBytes block, std::size_t at) {
    kernels::add_scaled(precision_, block, result.subspan(at, block.size()), 1);
    convert_values(precision_, block, type, part);
  });
}

void LateExchange::forget_result() noexcept {
  std::ranges::fill(result_, 0.0F);
  failure_ = nullptr;
}

GossipState LateExchange::state() {
  GossipState state = rounds_->state();
  state.own.method.emplace_back(result_);
  return state;
}

std::size_t LateExchange::memory_bytes() const noexcept {
  return rounds_->memory_bytes() + copy_.size() + result_.size() * sizeof(float);
}

}  // namespace gossamer
