#include "lib/state/carried_residual.hpp"

#include "compress/staging.hpp"

namespace gossamer {
namespace {

float float_at(Bytes floats, std::size_t i) noexcept {
  float value = 0;
  std::memcpy(&value, floats.data() + i * sizeof value, sizeof value);
  return value;
}

/// values += floats, in the values' own type
void add_in_own_type(DType type, MutableBytes values, std::span<const float> floats) {
  if (type == DType::float32) return kernels::add_scaled(type, values, std::as_bytes(floats), 1);
  if (type == DType::float64) {
    auto* const doubles = reinterpret_cast<double*>(values.data());
    for (std::size_t i = 0; i < floats.size(); ++i) doubles[i] += static_cast<double>(floats[i]);
    return;
  }
  std::vector<float> sums(floats.size());
  stage_in(type, values, sums);
  for (std::size_t i = 0; i < sums.size(); ++i) sums[i] += floats[i];
  stage_out(type, sums, values);
}

}  // namespace

void add_floats(Bytes in, std::span<float> out) noexcept {
  for (std::size_t i = 0; i < out.size(); ++i) out[i] += float_at(in, i);
}

void CarriedResidual::forget(ElementRange range) noexcept {
  if (values_.empty()) return;
  if (range.count == values_.size()) return clear();
  std::fill_n(values_.begin() + static_cast<std::ptrdiff_t>(range.offset), range.count, 0.0F);
}

void CarriedResidual::add(std::size_t count, std::size_t offset, Bytes floats) {
  const std::size_t added = floats.size() / sizeof(float);
  if (values_.empty()) {
    std::size_t i = 0;
    while (i < added && float_at(floats, i) == 0) ++i;
    if (i == added) return;
    values_.resize(count);
  }
  add_floats(floats, std::span(values_).subspan(offset, added));
}

void CarriedResidual::give(const Shape& shape, std::byte* data) {
  const MutableBytes values(view_.open(data, shape.bytes(), {}, HostView::Order::by_stream), shape.bytes());
  before_.assign(values.begin(), values.end());
  add_to(shape, values.data());
  view_.write_back();
}

void CarriedResidual::add_to(const Shape& shape, std::byte* data) const {
  add_in_own_type(shape.dtype, {data, shape.bytes()}, values_);
}

void CarriedResidual::take_back(std::byte* data) {
  std::ranges::copy(before_, view_.open(data, before_.size(), {}, HostView::Order::by_stream));
  view_.write_back();
}

}  // namespace gossamer
