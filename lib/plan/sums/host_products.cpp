#include "lib/plan/sums/host_products.hpp"

#include <algorithm>

#include "base/threads.hpp"
#include "compress/kernels/kernels.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kFloatsAtOnce = std::size_t{1} << 16;  // of the tensor: stay in the second-level cache

}  // namespace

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

Task HostProducts::multiply(CoroutineHome& /*home*/, std::span<const float> factor, bool transposed) {
  if (transposed) {
    add_residual(0, sides_.rows);
    products_.transposed_times(products_.left(factor), 0, std::span(product_).first(sides_.cols * rank_));
  } else {
    // Kernels multiply up to eight rows at a time.
    const std::size_t at_once = std::max<std::size_t>(kFloatsAtOnce / std::max<std::size_t>(sides_.cols, 1) / 8, 1) * 8;
    in_pieces(sides_.rows, at_once, [&](std::size_t row, std::size_t rows) {
      add_residual(row, rows);
      products_.times(products_.right(factor), row * rank_, std::span(product_).subspan(row * rank_, rows * rank_));
    });
  }
  residual_ = {};
  co_return;
}

void HostProducts::add_residual(std::size_t first_row, std::size_t rows) noexcept {
  if (residual_.empty()) return;
  const std::size_t first = first_row * sides_.cols;
  const std::size_t count = rows * sides_.cols;
  kernels::add(tensor_.subspan(first, count), residual_.subspan(first, count));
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
