#include "lib/tensor/fragments.hpp"

#include <algorithm>
#include <utility>

#include "lib/plan/staging.hpp"
#include "lib/tensor/groups/group_tensor.hpp"

namespace gossamer {
namespace {

/// Copies a part of a model of type `type` into the common model's precision.
void copy_widened(DType type, Bytes model, const CommonModel::Part& to) noexcept {
  if (type == to.type) return kernels::copy(model, to.values.data());
  stage_in(type, model, {reinterpret_cast<float*>(to.values.data()), to.count()});
}

void copy_narrowed(const CommonModel::Part& from, DType type, MutableBytes model) noexcept {
  if (type == from.type) return kernels::copy(from.values, model.data());
  stage_out(type, {reinterpret_cast<const float*>(from.values.data()), from.count()}, model);
}

/// Waits for the exchange that is under way, if any is.
Task arrive(CoroutineHome& /*home*/, std::optional<Task>& under_way) {
  if (!under_way) co_return;
  co_await under_way->joined();
  under_way.reset();
}

}  // namespace

// The states of fragments have a momentum under outer=none, too.
Fragments::Fragments(Tensor& tensor)
    : tensor_(tensor),
      common_(tensor.shape(), outer_rule(tensor.world().gossip.outer, tensor.world().size).value_or(OuterRule())) {
  const World& world = tensor.world();
  const Shape shape{common_.precision(), tensor.shape().dims};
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
  values_.resize(fragments_.back().range.count * size_of(shape.dtype) / sizeof(float));  // the last is the longest
  if (world.gossip.late > 0) correction_.resize(values_.size());
  memory_bytes_ += common_.memory_bytes() + (values_.size() + correction_.size()) * sizeof(float);
}

std::string Fragments::name_of(const std::string& tensor, std::size_t fragment) {
  return sentence(tensor, ", fragment ", fragment);
}

MutableBytes Fragments::part_of(std::byte* data, const Fragment& fragment) const noexcept {
  const std::size_t each = size_of(tensor_.shape().dtype);
  return {data + fragment.range.offset * each, fragment.range.count * each};
}

CommonModel::Part Fragments::part_of(std::vector<float>& memory, const Fragment& fragment) const noexcept {
  const DType type = common_.precision();
  return {type, std::as_writable_bytes(std::span(memory)).first(fragment.range.count * size_of(type)),
          fragment.range.offset};
}

Task Fragments::run(Call& call, std::byte* data) {
  const GossipChoice& choice = tensor_.world().gossip;
  const std::uint64_t number = tensor_.progress().mixes - 1;
  co_await apply(call, data);
  if (choice.exchanges(number)) {
    const std::optional<std::uint64_t> due = choice.fragment_of(number);
    if (!due || !common_.is_known()) {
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
  const CommonModel::Part values = part_of(values_, fragment);
  copy_widened(tensor_.shape().dtype, model, values);
  if (common_.is_known()) common_.subtract_from(values);
  Tensor& part = *fragment.tensor;
  part.progress() = part.saved().memory.progress = {.calls = tensor_.progress().rounds++};
  if (tensor_.refusal()) part.refuse(*tensor_.refusal());
}

/// After prepare(): moves the fragment of the common model. The first exchange is the uncompressed mean of the models.
Task Fragments::exchange(const Fragment& fragment, Step step) {
  const CommonModel::Part values = part_of(values_, fragment);
  Tensor& part = *fragment.tensor;
  if (step == Step::flush) part.mark_flush();
  if (common_.is_known()) {
    co_await part.all_reduce(values.values.data(), Op::mean_of_changes);
    common_.take(step, values);
  } else {
    co_await part.all_reduce(values.values.data(), part.exact() ? Op::mean : Op::mean_of_models);
    common_.set(values);
  }
}

Task Fragments::exchange_now(Call& call, std::byte* data, std::span<const Fragment> fragments, Step step) {
  for (const Fragment& fragment : fragments) {
    prepare(call, fragment, part_of(data, fragment));
    co_await exchange(fragment, step);
    call.add(fragment.tensor->last_call());
    common_.get({tensor_.shape().dtype, part_of(data, fragment), fragment.range.offset});
  }
  common_.mark_known();
}

// ---- Late results --------------------------------------------------------------------------------------------------

void Fragments::begin(Call& call, std::byte* data, std::size_t number) {
  const Fragment& fragment = fragments_[number];
  prepare(call, fragment, part_of(data, fragment));
  if (!tensor_.refusal()) copy_widened(tensor_.shape().dtype, part_of(data, fragment), part_of(correction_, fragment));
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
    const CommonModel::Part correction = part_of(correction_, fragment);
    const CommonModel::Part common = part_of(values_, fragment);
    common_.get(common);
    kernels::add_scaled(common.type, common.values, correction.values, -1);
    kernels::copy(common.values, correction.values.data());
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
  const CommonModel::Part values = part_of(values_, fragment);
  copy_widened(tensor_.shape().dtype, part_of(data, fragment), values);
  kernels::add_scaled(values.type, values.values, part_of(correction_, fragment).values, 1);
  copy_narrowed(values, tensor_.shape().dtype, part_of(data, fragment));
}

// ---- State ---------------------------------------------------------------------------------------------------------

std::vector<std::span<float>> Fragments::state() {
  std::vector<std::span<float>> all;
  for (const Fragment& fragment : fragments_) {
    const Tensor::Saved saved = fragment.tensor->saved();
    const std::span<float> measured(reinterpret_cast<float*>(&saved.memory.measured), sizeof(Measured) / sizeof(float));
    all.insert(all.end(), {saved.residual, saved.codec, measured});
  }
  all.insert(all.end(), {correction_, std::span(&arrived_, 1), common_.state()});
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
