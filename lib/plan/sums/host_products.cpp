#include "lib/plan/sums/host_products.hpp"

#include <algorithm>

#include "compress/kernels/kernels.hpp"

namespace gossamer {

HostProducts::HostProducts(const FactorCodec& codec)
    : sides_(codec.sides()),
      rank_(codec.rank()),
      products_(sides_.rows, sides_.cols, rank_),
      product_(rank_ * std::max(sides_.rows, sides_.cols)) {}

void HostProducts::begin(std::span<float> tensor, std::span<const float> residual) noexcept {
  tensor_ = tensor;
  residual_ = residual;
  products_.set(tensor.data());
}

void HostProducts::multiply(std::span<const float> factor, bool transposed) {
  if (transposed) {
    if (!residual_.empty()) kernels::add(tensor_, residual_);
    products_.transposed_times(products_.left(factor), 0, std::span(product_).first(sides_.cols * rank_));
  } else if (residual_.empty()) {
    products_.times(products_.right(factor), 0, std::span(product_).first(sides_.rows * rank_));
  } else {
    skinny::add_and_project_rows({tensor_.data(), sides_.rows, sides_.cols, sides_.cols}, residual_.data(),
                                 products_.right(factor), product_.data());
  }
  residual_ = {};
}

void HostProducts::take_result(const FactorCodec& codec, float mean, std::span<float> residual) const {
  const auto product_of = [this](const FactorCodec::Factors& factors) {
    return skinny::Product{products_.left(factors.left), products_.right(factors.right)};
  };
  skinny::replace({tensor_.data(), sides_.rows, sides_.cols, sides_.cols}, product_of(codec.sum()), mean,
                  product_of(codec.own_part()), residual.empty() ? nullptr : residual.data());
}

void HostProducts::read(std::size_t offset, std::span<float> out) const noexcept {
  std::copy_n(product_.begin() + static_cast<std::ptrdiff_t>(offset), out.size(), out.begin());
}

}  // namespace gossamer
