#include "lib/tensor/fragments.hpp"

#include <algorithm>
#include <array>
#include <limits>
#include <utility>

#include "lib/tensor/groups/group_tensor.hpp"
#include "lib/tensor/staging.hpp"

namespace gossamer {
namespace {

/// values −= common, as a model of this type has it: what a 16-bit float lacks of the common model is no change.
void subtract_rounded(DType type, std::span<const float> common, std::span<float> values) noexcept {
  if (size_of(type) > 2)
    return kernels::add_scaled(DType::float32, std::as_writable_bytes(values), std::as_bytes(common), -1);
  std::array<std::uint16_t, 2048> rounded;
  for (std::size_t at = 0; at < values.size(); at += rounded.size()) {
    const std::size_t count = std::min(rounded.size(), values.size() - at);
    const MutableBytes bytes = std::as_writable_bytes(std::span(rounded).first(count));
    kernels::narrow(type, common.subspan(at, count), bytes);
    kernels::add_widened(type, bytes, -1, values.subspan(at, count));
  }
}

/// Waits for the exchange that is under way, if any is.
Task arrive(CoroutineHome& /*home*/, std::optional<Task>& under_way) {
  if (!under_way) co_return;
  co_await under_way->joined();
  under_way.reset();
}

}  // namespace

Fragments::Fragments(Tensor& tensor) : tensor_(tensor) {
  const World& world = tensor.world();
  const Shape shape{DType::float32, tensor.shape().dims};
  const std::size_t count = world.gossip.fragments;
  const std::string codec = GroupTensor::codec_of_shares(tensor.codec_spec(), shape, count);
  for (std::size_t i = 0; i < count; ++i) {
    const Shape part = GroupSum::share_of(shape, count, i);
    CodecChoice choice = make_codec(codec, part);
    if (choice.dense_calls > 0) {
      fail(Status::unsupported, "'", tensor.name(), "' has codec ", codec,
           ", and fragments= and late= do not count calls for dense_calls=: leave it out");
    }
    fragments_.push_back({GroupSum::range_of(shape, count, i),
                          world.make_tensor({name_of(tensor.name(), i)}, part, std::move(choice), world.board)});
    memory_bytes_ += fragments_.back().tensor->memory_bytes();
  }
  outer_ = make_outer(world.gossip.outer, shape.count(), world.size);
  if (!outer_) outer_ = std::make_unique<OuterOptimiser>(OuterOptimiser::Rule(), shape.count());
  values_.resize(fragments_.back().range.count);  // the longest
  if (world.gossip.late > 0) correction_.resize(values_.size());
  memory_bytes_ += outer_->state().size_bytes() + (values_.size() + correction_.size()) * sizeof(float);
}

std::string Fragments::name_of(const std::string& tensor, std::size_t fragment) {
  return sentence(tensor, ", fragment ", fragment);
}

MutableBytes Fragments::part_of(std::byte* data, const Fragment& fragment) const noexcept {
  const std::size_t each = size_of(tensor_.shape().dtype);
  return {data + fragment.range.offset * each, fragment.range.count * each};
}

Task Fragments::run(Call& call, std::byte* data) {
  const GossipChoice& choice = tensor_.world().gossip;
  const std::uint64_t number = tensor_.progress().mixes - 1;
  co_await apply(call, data);
  if (choice.exchanges(number)) {
    const std::optional<std::uint64_t> due = choice.fragment_of(number);
    if (!due || !has_common()) {
      co_await exchange_now(call, data, fragments_, Step::outer);
    } else if (choice.late == 0) {
      co_await exchange_now(call, data, std::span(fragments_).subspan(*due, 1), Step::outer);
    } else {
      begin(call, data, *due);
    }
  }
  tensor_.expect_usable();
}

Task Fragments::flush(Call& call, std::byte* data) {
  co_await apply(call, data);
  co_await exchange_now(call, data, fragments_, Step::flush);
}

// ---- An exchange ---------------------------------------------------------------------------------------------------

/// Fills values_, and gives the exchange the number by which the ranks compare it and draw its random numbers.
void Fragments::prepare(Call& call, const Fragment& fragment, Bytes model) {
  const Stopwatch watch(call.time.encode);
  const DType type = tensor_.shape().dtype;
  const std::span<float> values = std::span(values_).first(fragment.range.count);
  stage_in(type, model, values);
  if (has_common()) subtract_rounded(type, outer_->start().subspan(fragment.range.offset, values.size()), values);
  // Staging makes an infinite double finite.
  if (type == DType::float64 && !kernels::all_finite(type, model)) values[0] = std::numeric_limits<float>::quiet_NaN();
  Tensor& part = *fragment.tensor;
  part.progress() = part.saved().memory.progress = {.calls = tensor_.progress().rounds++};
  if (tensor_.refusal()) part.refuse(*tensor_.refusal());
}

/// After prepare(): moves the fragment of the common model, and leaves a copy in values_. The first exchange is the
/// uncompressed mean of the models.
Task Fragments::exchange(const Fragment& fragment, Step step) {
  const std::span<float> values = std::span(values_).first(fragment.range.count);
  const MutableBytes bytes = std::as_writable_bytes(values);
  const std::size_t first = fragment.range.offset;
  const bool of_changes = has_common();
  const Op op = of_changes ? Op::mean_of_changes : fragment.tensor->exact() ? Op::mean : Op::mean_of_models;
  if (step == Step::flush) fragment.tensor->mark_flush();
  co_await fragment.tensor->all_reduce(bytes.data(), op);
  if (of_changes)
    kernels::add_scaled(DType::float32, bytes, std::as_bytes(outer_->start().subspan(first, values.size())), 1);
  if (of_changes && step == Step::outer) {
    outer_->step_part(values, first);
  } else {
    outer_->set_start(values, first);
  }
}

Task Fragments::exchange_now(Call& call, std::byte* data, std::span<const Fragment> fragments, Step step) {
  for (const Fragment& fragment : fragments) {
    prepare(call, fragment, part_of(data, fragment));
    co_await exchange(fragment, step);
    call.add(fragment.tensor->last_call());
    stage_out(tensor_.shape().dtype, std::span(values_).first(fragment.range.count), part_of(data, fragment));
  }
}

// ---- Late results --------------------------------------------------------------------------------------------------

void Fragments::begin(Call& call, std::byte* data, std::size_t number) {
  const Fragment& fragment = fragments_[number];
  prepare(call, fragment, part_of(data, fragment));
  if (!tensor_.refusal()) {
    stage_in(tensor_.shape().dtype, part_of(data, fragment), std::span(correction_).first(fragment.range.count));
  }
  uncounted_ = &fragment.tensor->last_call();
  under_way_.emplace(exchange_late(number)).start();
}

/// Outlives the call that starts it, so no job of the engine sees its failure.
Task Fragments::exchange_late(std::size_t number) {
  const Fragment& fragment = fragments_[number];
  Engine& engine = tensor_.world().engine;
  engine.hold();
  try {
    co_await exchange(fragment, Step::outer);
    for (std::size_t i = 0; i < fragment.range.count; ++i) correction_[i] = values_[i] - correction_[i];
    arrived_ = static_cast<float>(number + 1);
  } catch (const DataError&) {
    failure_ = std::current_exception();
  } catch (const Error& error) {
    failure_ = std::current_exception();
    engine.tell_others(error.status(), error.what());
  } catch (...) {
    failure_ = std::current_exception();
  }
  engine.release();
}

void Fragments::wait() {
  const std::lock_guard lock(waiting_);
  if (!under_way_) return;
  // Not in home_, where the driving thread may be making frames.
  CoroutineHome home;
  tensor_.world().engine.run(home, arrive(home, under_way_));
}

/// If there is anything to apply. What a failed exchange should have carried is still part of x − a.
Task Fragments::apply(Call& call, std::byte* data) {
  co_await arrive(call, under_way_);
  if (uncounted_ != nullptr) call.add(*std::exchange(uncounted_, nullptr));
  if (failure_) std::rethrow_exception(std::exchange(failure_, nullptr));
  if (tensor_.refusal()) co_return;  // `data` is not the model: a later call applies the correction
  const float arrived = std::exchange(arrived_, 0.0F);
  if (!(arrived >= 1 && arrived <= static_cast<float>(fragments_.size())) || correction_.empty()) co_return;
  const Stopwatch watch(call.time.decode);
  const Fragment& fragment = fragments_[static_cast<std::size_t>(arrived) - 1];
  const std::span<float> values = std::span(values_).first(fragment.range.count);
  stage_in(tensor_.shape().dtype, part_of(data, fragment), values);
  kernels::add_and_scale(values, std::span(correction_).first(values.size()), 1);
  stage_out(tensor_.shape().dtype, values, part_of(data, fragment));
}

// ---- State ---------------------------------------------------------------------------------------------------------

std::vector<std::span<float>> Fragments::state() {
  std::vector<std::span<float>> all;
  for (const Fragment& fragment : fragments_) {
    const Tensor::Saved saved = fragment.tensor->saved();
    const std::span<float> measured(reinterpret_cast<float*>(&saved.memory.measured), sizeof(Measured) / sizeof(float));
    all.insert(all.end(), {saved.residual, saved.codec, measured});
  }
  all.insert(all.end(), {correction_, std::span(&arrived_, 1), outer_->state()});
  return all;
}

void Fragments::add_residual(std::span<float> out, std::size_t first) const {
  for (const Fragment& fragment : fragments_) {
    const Tensor::Saved saved = fragment.tensor->saved();
    const std::size_t offset = fragment.range.offset + saved.share.value_or(ElementRange()).offset;
    const std::size_t end = std::min(offset + saved.residual.size(), first + out.size());
    for (std::size_t i = std::max(offset, first); i < end; ++i) out[i - first] += saved.residual[i - offset];
  }
}

}  // namespace gossamer
