#include "lib/tensor/weighted_mean.hpp"

#include <algorithm>
#include <vector>

#include "lib/plan/convert.hpp"

namespace gossamer {

// The weight travels with each piece, since a rank may die between two pieces.
bool take_weighted_mean(DType type, MutableBytes model, double weight, SumOverRanks sum) {
  constexpr std::size_t kPiece = std::size_t{1} << 20;  // elements
  const std::size_t count = model.size() / size_of(type);
  std::vector<double> sums;
  bool is_finite = true;
  for (std::size_t first = 0; first < count; first += kPiece) {
    sums.resize(std::min(kPiece, count - first) + 1);
    const std::span<double> values = std::span(sums).first(sums.size() - 1);
    const MutableBytes piece = model.subspan(first * size_of(type), values.size() * size_of(type));
    convert_values(type, piece, DType::float64, std::as_writable_bytes(values));
    for (double& value : values) value *= weight;
    sums.back() = weight;
    sum(sums);
    for (double& value : values) value /= sums.back();
    is_finite = is_finite && kernels::all_finite(DType::float64, std::as_bytes(values));  // The conversion hides Inf.
    convert_values(DType::float64, std::as_bytes(values), type, piece);
  }
  return is_finite;
}

}  // namespace gossamer
