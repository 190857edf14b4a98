#include "lib/plan/sums/vector_exchange.hpp"

#include <algorithm>

namespace gossamer {

VectorExchange::VectorExchange(const SumRanks& ranks, const Shape& shape, LinearCodec& codec, bool keeps_parts) {
  if (codec.sums_tensors()) {
    identity_ = make_codec("identity", shape).codec;
    // Has the same message tags as the first vector's all-reduce: a call makes only one of the two. Such calls are
    // rare, and so get little memory.
    const AllReducePlan plan(ranks.dimensions, *identity_->stepwise(), shape, {.budget = 4, .saves_memory = true});
    all_tensors_ = std::make_unique<AllReduce>(*ranks.team.engine, plan);
  }
  std::size_t longest = 0;
  for (const std::size_t floats : codec.vectors()) {
    const Shape vector{DType::float32, {floats}};
    std::unique_ptr<TensorCodec> wire = make_codec(codec.wire(), vector).codec;
    const AllReducePlan plan(ranks.dimensions_for(*wire->stepwise(), floats), *wire->stepwise(), vector,
                             {.round = static_cast<int>(vectors_.size()), .saves_memory = true});
    auto all_reduce = std::make_unique<AllReduce>(*ranks.team.engine, plan);
    vectors_.push_back({std::vector<float>(floats), std::move(wire), std::move(all_reduce)});
    longest = std::max(longest, floats);
  }
  if (!keeps_parts) return;
  own_.resize(longest);
  if (codec.wire() != "identity") dropped_.resize(longest);
}

std::size_t VectorExchange::memory_bytes() const noexcept {
  std::size_t bytes = (own_.size() + dropped_.size()) * sizeof(float);
  if (all_tensors_) bytes += all_tensors_->held_bytes();
  for (const Vector& vector : vectors_) bytes += vector.values.size() * sizeof(float) + vector.all_reduce->held_bytes();
  return bytes;
}

void VectorExchange::begin(Call& call, std::span<float> tensor, TensorProducts* products) noexcept {
  call_ = &call;
  tensor_ = tensor;
  products_ = products;
  tensor_summed_ = false;
  resume(call.time.encode);
}

void VectorExchange::resume(double& seconds) noexcept {
  spent_ = &seconds;
  since_ = Clock::now();
}

Task VectorExchange::compute(FunctionRef<void()> work) {
  pause();
  co_await call_->compute(tensor_.size(), [&] {
    const Stopwatch watch(*spent_);
    work();
  });
  resume(*spent_);
}

Task VectorExchange::sum(std::size_t index, Fill fill) {
  pause();
  Vector& vector = vectors_[index];
  const auto project = [&](Chunk chunk) {
    fill(chunk.offset, chunk.floats());
    if (!own_.empty()) std::ranges::copy(chunk.floats(), own_.begin() + static_cast<std::ptrdiff_t>(chunk.offset));
  };
  Operands operands;
  operands.data = reinterpret_cast<std::byte*>(vector.values.data());
  operands.residual = dropped_.empty() ? nullptr : dropped_.data();
  operands.check_finite = true;
  operands.loader = project;
  co_await vector.all_reduce->run(*call_, operands);
  resume(call_->time.decode);
  result_ = vector.values;
  if (transcript_ != nullptr) transcript_->push_back(vector.values);
  for (std::size_t i = 0; i < std::min(dropped_.size(), result_.size()); ++i) own_[i] -= dropped_[i];
}

Task VectorExchange::sum_tensor() {
  pause();
  Operands operands;
  operands.data = reinterpret_cast<std::byte*>(tensor_.data());
  operands.check_finite = true;
  co_await all_tensors_->run(*call_, operands);
  resume(call_->time.decode);
  result_ = tensor_;
  tensor_summed_ = true;
}

}  // namespace gossamer
