#include "lib/plan/sums/host_products.hpp"

#include <doctest/doctest.h>

#include <cmath>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::host_products_test {
namespace {

constexpr std::uint64_t kSeed = 31;

/// Largest difference between `product`, of `rank` columns, and the sums in float64 of matrix(i, j) · factor(j, k),
/// relative to the sums of their magnitudes. `factor` is stored by columns.
template <typename Matrix>
double worst_error(std::span<const float> product, std::span<const float> factor, std::size_t rank,
                   const Matrix& matrix) {
  const std::size_t length = factor.size() / rank;
  double worst = 0;
  for (std::size_t i = 0; i < product.size() / rank; ++i) {
    for (std::size_t k = 0; k < rank; ++k) {
      double sum = 0;
      double magnitude = 0;
      for (std::size_t j = 0; j < length; ++j) {
        const double term = static_cast<double>(matrix(i, j)) * static_cast<double>(factor[k * length + j]);
        sum += term;
        magnitude += std::abs(term);
      }
      worst = std::max(worst, std::abs(product[i * rank + k] - sum) / magnitude);
    }
  }
  return worst;
}

}  // namespace

TEST_CASE("the first product adds the residual once, and every product is that of tensor and residual") {
  for (const auto& [rows, cols] : {std::pair{2, 2}, {5, 3}, {101, 7}, {2, 1009}, {9, 8191}, {67, 4099}}) {
    for (const bool transposed_first : {false, true}) {
      INFO(rows << " x " << cols << ", seed " << kSeed);
      const Shape shape{DType::float32, {static_cast<std::size_t>(rows), static_cast<std::size_t>(cols)}};
      const std::unique_ptr<TensorCodec> codec = make_codec("powersgd:rank=2", shape).codec;
      const FactorCodec& factors = *codec->linear()->factors();
      const std::size_t rank = factors.rank();
      std::vector<float> tensor = normal_values(kSeed, 0, 0, shape.count());
      const std::vector<float> residual = normal_values(kSeed, 1, 0, shape.count());
      std::vector<float> sum(shape.count());
      std::ranges::transform(tensor, residual, sum.begin(), std::plus());

      HostProducts products(factors);
      products.begin(tensor, residual);
      for (const bool transposed : {transposed_first, !transposed_first}) {
        const std::vector<float> factor =
            normal_values(kSeed, 2, transposed ? 1 : 0, rank * shape.dims[transposed ? 0 : 1]);
        products.multiply(factor, transposed);
        std::vector<float> product(rank * shape.dims[transposed ? 1 : 0]);
        products.read(0, std::span(product).first(1));
        products.read(1, std::span(product).subspan(1));
        const auto element = [&](std::size_t i, std::size_t j) {
          return transposed ? sum[j * shape.dims[1] + i] : sum[i * shape.dims[1] + j];
        };
        CHECK(worst_error(product, factor, rank, element) < 1e-5);
        CHECK(tensor == sum);
      }
    }
  }
}

}  // namespace gossamer::test::host_products_test
