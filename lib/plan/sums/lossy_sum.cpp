#include "lib/plan/sums/lossy_sum.hpp"

#include "compress/kernels/kernels.hpp"

namespace gossamer {

LossySum::LossySum(const Shape& shape, TensorState& state, bool needs_copy)
    : shape_{DType::float32, shape.dims},
      state_(state),
      dtype_(shape.dtype),
      staged_(shape.dtype == DType::float32 || !needs_copy ? 0 : shape.count()) {}

bool LossySum::can_take(const std::byte* data) {
  const std::size_t count = shape_.count();
  if (dtype_ == DType::float32 && look({reinterpret_cast<const float*>(data), count})) return true;
  return kernels::all_finite(dtype_, {data, count * size_of(dtype_)});
}

void LossySum::take_finite(const std::byte* data) {
  if (dtype_ == DType::float32) look({reinterpret_cast<const float*>(data), shape_.count()});
}

Task LossySum::run(Call& call, std::byte* data, double mean, SumContext context) {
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
