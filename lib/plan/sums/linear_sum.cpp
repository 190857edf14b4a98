#include "lib/plan/sums/linear_sum.hpp"

#include <algorithm>

#include "lib/plan/sums/sum_transcript.hpp"

namespace gossamer {

LinearSum::LinearSum(const SumRanks& ranks, const Shape& shape, TensorState& state)
    : LossySum(shape, state), codec_(*state.codec().linear()), vectors_(ranks, shape_, codec_, state.error_feedback) {
  if (codec_.factors() != nullptr) products_.emplace(*codec_.factors());
}

Task LinearSum::sum_floats(Call& call, std::span<float> tensor, float mean, SumContext context) {
  vectors_.begin(call, tensor, products_ ? this : nullptr);
  vectors_.transcribe(context.transcript != nullptr ? &context.transcript->begin(context.step, mean).vectors : nullptr);
  if (products_) {
    products_->begin(tensor, state_.residual);
  } else {
    add_residual(tensor, state_.residual, 1);
  }
  co_await codec_.run(vectors_, {reinterpret_cast<std::byte*>(tensor.data()), tensor.size()}, context.step);
  if (vectors_.tensor_summed()) {
    std::ranges::fill(state_.residual, 0.0F);
    add_residual(tensor, {}, mean);
  } else if (products_) {
    co_await vectors_.compute([&] { products_->take_result(*codec_.factors(), mean, state_.residual); });
  } else {
    take_result(tensor, mean);
  }
  vectors_.end();
}

Task LinearSum::multiply(CoroutineHome& /*home*/, std::span<const float> factor, bool transposed) {
  co_await vectors_.compute([&] { products_->multiply(factor, transposed); });
}

/// Writes the result into `tensor`. The residual becomes this rank's input minus its own part of the sum. So it stays
/// bounded however much the ranks' inputs differ, which the input minus an equal share of the sum would not.
void LinearSum::take_result(std::span<float> tensor, float mean) {
  constexpr std::size_t kBlock = 16384;  // values at a time, which stay in the first-level cache
  const std::span<float> residual(state_.residual);
  for (std::size_t start = 0; start < tensor.size(); start += kBlock) {
    const std::span<float> values = tensor.subspan(start, std::min(kBlock, tensor.size() - start));
    if (!residual.empty()) {
      const std::span<float> kept = residual.subspan(start, values.size());
      std::ranges::copy(values, kept.begin());
      codec_.subtract_own_part(start, kept);
    }
    codec_.reconstruct(start, values);
    add_residual(values, {}, mean);
  }
}

}  // namespace gossamer
