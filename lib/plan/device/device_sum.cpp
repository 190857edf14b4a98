#include "lib/plan/device/device_sum.hpp"

#include <limits>

namespace gossamer {
namespace {

/// Whether part of the residual is found where sums are finished: only the processor can add it.
bool keeps_rest_of_sums(const TensorState& state) {
  Codec* const codec = state.codec().stepwise();
  const bool finishes = codec != nullptr && codec->mergeable() != nullptr && codec->mergeable()->finishes();
  return finishes && !state.residual.empty();
}

}  // namespace

std::string_view DeviceSum::obstacle(const Shape& shape, const TensorState& state) {
  if (shape.dtype == DType::float64) return "float64 has no kernels: take float32 or 16 bits";
  if (shape.count() > std::numeric_limits<std::uint32_t>::max())
    return "the kernels take fewer than 2^32 values: split the tensor";
  const bool has_kernels = state.plans.size() == 1 && !state.plans.front().gathered && !keeps_rest_of_sums(state) &&
                           (is_uncompressed(state.codec()) || state.codec().works_on_device());
  return has_kernels ? ""
                     : "its codec has no kernels with these options: take int8, int4, topk or powersgd (docs/gpu.md)";
}

DeviceSum::DeviceSum(const SumRanks& ranks, const Shape& shape, TensorState& state, const DeviceAllocation& place)
    : count_(shape.count()),
      dtype_(shape.dtype),
      kernels_(DeviceKernels::in(place)),
      state_(state),
      stream_(place),
      not_finite_(sizeof(std::uint32_t), place),
      work_(*ranks.team.engine, stream_, clock_) {
  if (!state.residual.empty()) residual_.emplace(count_ * sizeof(float), place);
  if (dtype_ != DType::float32 && !is_uncompressed(state.codec())) floats_.emplace(count_ * sizeof(float), place);
  const Shape summed{floats_ ? DType::float32 : dtype_, shape.dims};
  const DeviceWork work{*ranks.team.engine, kernels_, place, clock_};
  if (Codec* const codec = state.codec().stepwise()) {
    method_ = make_device_steps(ranks, summed, *codec, work);
  } else {
    method_ = make_device_factors(ranks, summed, *state.codec().linear()->factors(), !state.residual.empty(), work);
  }
}

/// Reads the tensor once more than the sum needs: a refused call changes nothing, while the sum's steps change the
/// values in place.
bool DeviceSum::can_take(const std::byte* data) {
  if (is_uncompressed(state_.codec())) return true;  // NaN shows in the sum
  not_finite_.flag() = 0;
  if (floats_) {
    widen(data);
  } else {
    const auto* const values = reinterpret_cast<const float*>(data);
    stream_.run([&](cuda::Stream stream) { return kernels_.look(stream, values, count_, &not_finite_.flag()); });
  }
  stream_.synchronise();
  return not_finite_.flag() == 0;
}

float* DeviceSum::widen(const std::byte* data) {
  auto* const floats = reinterpret_cast<float*>(floats_->data());
  stream_.run([&](cuda::Stream stream) {
    return kernels_.widen(stream, device_halves(dtype_, data, count_), floats, &not_finite_.flag());
  });
  return floats;
}

// The data may have got a carried residual since can_take(), so 16-bit floats are widened again.
Task DeviceSum::run(Call& call, std::byte* data, float mean, StepContext context) {
  take_residual();
  float* const residual = residual_ ? reinterpret_cast<float*>(residual_->data()) : nullptr;
  clock_.take();
  float* const values = floats_ ? widen(data) : reinterpret_cast<float*>(data);
  if (floats_) co_await work_.wait(call);  // The method has other streams.
  co_await method_->run(call, {values, residual, count_}, mean, context);
  if (floats_) {
    stream_.run(
        [&](cuda::Stream stream) { return kernels_.narrow(stream, values, device_halves(dtype_, data, count_)); });
    co_await work_.wait(call);
  }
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
