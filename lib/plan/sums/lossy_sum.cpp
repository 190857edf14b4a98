#include "lib/plan/sums/lossy_sum.hpp"

#include "compress/kernels/kernels.hpp"
#include "lib/plan/staging.hpp"

namespace gossamer {

void add_residual(std::span<float> values, std::span<const float> residual, float scale) noexcept {
  if (!residual.empty()) {
    kernels::add_and_scale(values, residual, scale);
  } else if (scale != 1) {
    kernels::rescale(DType::float32, std::as_writable_bytes(values), scale);
  }
}

LossySum::LossySum(const Shape& shape, TensorMemory& memory)
    : shape_{DType::float32, shape.dims},
      memory_(memory),
      dtype_(shape.dtype),
      staged_(shape.dtype == DType::float32 ? 0 : shape.count()) {}

bool LossySum::can_take(const std::byte* data) {
  const std::size_t count = shape_.count();
  if (dtype_ == DType::float32 && look({reinterpret_cast<const float*>(data), count})) return true;
  return kernels::all_finite(dtype_, {data, count * size_of(dtype_)});
}

Task LossySum::run(Call& call, std::byte* data, double mean, StepContext context) {
  if (dtype_ == DType::float32) {
    co_await sum_floats(call, {reinterpret_cast<float*>(data), shape_.count()}, static_cast<float>(mean), context);
    co_return;
  }
  const MutableBytes bytes(data, shape_.count() * size_of(dtype_));
  stage_in(dtype_, bytes, staged_);
  co_await sum_floats(call, staged_, static_cast<float>(mean), context);
  stage_out(dtype_, staged_, bytes);
}

}  // namespace gossamer
