#include "lib/plan/device/device_sum.hpp"

#include <limits>

#include "lib/device/device_kernels.hpp"

namespace gossamer {
namespace {

/// Whether part of the residual is found where sums are finished: only the processor can add it.
bool keeps_rest_of_sums(const TensorState& state) {
  Codec* const codec = state.codec().stepwise();
  const bool finishes = codec != nullptr && codec->mergeable() != nullptr && codec->mergeable()->finishes();
  return finishes && !state.residual.empty();
}

}  // namespace

bool DeviceSum::suits(const Shape& shape, const TensorState& state) {
  return shape.dtype == DType::float32 && shape.count() <= std::numeric_limits<std::uint32_t>::max() &&
         state.plans.size() == 1 && !state.plans.front().gathered && state.codec().works_on_device() &&
         !keeps_rest_of_sums(state) && DeviceKernels::get().functions != nullptr;
}

DeviceSum::DeviceSum(const SumRanks& ranks, const Shape& shape, TensorState& state, const DeviceAllocation& place)
    : count_(shape.count()), state_(state), stream_(place), not_finite_(sizeof(std::uint32_t), place) {
  stream_.run([](cuda::Stream) { return DeviceKernels::get().functions->load(); });
  if (!state.residual.empty()) residual_.emplace(count_ * sizeof(float), place);
  const DeviceWork work{*ranks.team.engine, *DeviceKernels::get().functions, place, clock_};
  if (Codec* const codec = state.codec().stepwise()) {
    method_ = make_device_steps(ranks, shape, *codec, work);
  } else {
    method_ = make_device_factors(ranks, shape, *state.codec().linear()->factors(), !state.residual.empty(), work);
  }
}

/// Reads the tensor once more than the sum needs: a refused call changes nothing, while the sum's steps change the
/// values in place.
bool DeviceSum::can_take(const std::byte* data) {
  if (is_uncompressed(state_.codec())) return true;  // NaN shows in the sum
  auto* const not_finite = reinterpret_cast<std::uint32_t*>(not_finite_.bytes().data());
  *not_finite = 0;
  stream_.run([&](cuda::Stream stream) {
    return DeviceKernels::get().functions->look(stream, reinterpret_cast<const float*>(data), count_, not_finite);
  });
  stream_.synchronise();
  return *not_finite == 0;
}

Task DeviceSum::run(Call& call, std::byte* data, float mean, StepContext context) {
  take_residual();
  float* const residual = residual_ ? reinterpret_cast<float*>(residual_->data()) : nullptr;
  clock_.take();
  co_await method_->run(call, {reinterpret_cast<float*>(data), residual, count_}, mean, context);
  call.time.device += clock_.take();
}

void DeviceSum::take_residual() {
  if (!residual_ || has_residual_) return;
  stream_.copy(residual_->data(), state_.residual.data(), count_ * sizeof(float));
  stream_.synchronise();
  has_residual_ = true;
}

void DeviceSum::mirror_residual() {
  if (!has_residual_) return;
  stream_.copy(state_.residual.data(), residual_->data(), count_ * sizeof(float));
  stream_.synchronise();
}

void DeviceSum::return_residual() {
  mirror_residual();
  has_residual_ = false;
}

}  // namespace gossamer
