#pragma once

#include <algorithm>
#include <cmath>
#include <numeric>
#include <span>
#include <vector>

namespace gossamer::test {

/// Shortens lines of `q` until no line's share of |q| exceeds twice its share of |given|. line_of(k) is the row or the
/// column of element k.
template <typename LineOf>
void limit_plainly(std::vector<double>& q, std::span<const double> given, LineOf line_of) {
  const auto squares_of = [&](std::span<const double> values) {
    std::vector<double> squares(line_of(values.size() - 1) + 1);
    for (std::size_t k = 0; k < values.size(); ++k) squares[line_of(k)] += values[k] * values[k];
    return squares;
  };
  const std::vector<double> allowed = squares_of(given);
  const std::vector<double> before = squares_of(q);
  std::vector<double> after = before;
  for (int pass = 0; pass < 200; ++pass) {
    const double scale = 4 * std::reduce(after.begin(), after.end()) / std::reduce(allowed.begin(), allowed.end());
    for (std::size_t i = 0; i < after.size(); ++i) after[i] = std::min(after[i], scale * allowed[i]);
  }
  for (std::size_t k = 0; k < q.size(); ++k) q[k] *= q[k] == 0 ? 0 : std::sqrt(after[line_of(k)] / before[line_of(k)]);
}

/// Flattens the spectrum of a row-major matrix by the formulas of docs/reference/methods/outer_steps.md, in float64 and
/// without any tricks.
inline void flatten_plainly(std::span<double> matrix, std::size_t columns, int steps = 5) {
  using Rows = std::vector<std::vector<double>>;
  const double norm = std::sqrt(std::inner_product(matrix.begin(), matrix.end(), matrix.begin(), 0.0));
  if (norm == 0) return;
  const std::size_t rows = matrix.size() / columns;
  Rows q(std::min(rows, columns), std::vector<double>(std::max(rows, columns)));
  const auto at = [&](std::size_t k) -> double& {
    return rows <= columns ? q[k / columns][k % columns] : q[k % columns][k / columns];
  };
  const auto times = [](const Rows& left, const Rows& right) {
    Rows product(left.size(), std::vector<double>(right[0].size()));
    for (std::size_t i = 0; i < left.size(); ++i) {
      for (std::size_t k = 0; k < right.size(); ++k) {
        for (std::size_t j = 0; j < right[k].size(); ++j) product[i][j] += left[i][k] * right[k][j];
      }
    }
    return product;
  };
  for (std::size_t k = 0; k < matrix.size(); ++k) at(k) = matrix[k] / norm;
  for (int step = 0; step < steps; ++step) {
    Rows gram(q.size(), std::vector<double>(q.size()));
    for (std::size_t k = 0; k < q.size() * q.size(); ++k) {
      const std::vector<double>& row = q[k / q.size()];
      gram[k / q.size()][k % q.size()] = std::inner_product(row.begin(), row.end(), q[k % q.size()].begin(), 0.0);
    }
    Rows factor = times(gram, gram);
    for (std::size_t i = 0; i < q.size(); ++i) {
      for (std::size_t j = 0; j < q.size(); ++j) factor[i][j] = 2.0315 * factor[i][j] - 4.775 * gram[i][j];
      factor[i][i] += 3.4445;
    }
    q = times(factor, q);
  }
  std::vector<double> flat(matrix.size());
  for (std::size_t k = 0; k < matrix.size(); ++k) flat[k] = matrix[k] == 0 ? 0 : at(k);
  limit_plainly(flat, matrix, [&](std::size_t k) { return k / columns; });
  limit_plainly(flat, matrix, [&](std::size_t k) { return k % columns; });
  const double overlap = std::inner_product(flat.begin(), flat.end(), matrix.begin(), 0.0);
  const double squares = std::inner_product(flat.begin(), flat.end(), flat.begin(), 0.0);
  for (std::size_t k = 0; k < matrix.size(); ++k) matrix[k] = flat[k] * overlap / squares;
}

/// |found − wanted| / |wanted|
template <typename Values>
double relative_error(const Values& found, const std::vector<double>& wanted) {
  double errors = 0;
  double squares = 0;
  for (std::size_t i = 0; i < wanted.size(); ++i) {
    errors += std::pow(static_cast<double>(found[i]) - wanted[i], 2);
    squares += wanted[i] * wanted[i];
  }
  return errors == 0 ? 0 : std::sqrt(errors / squares);
}

}  // namespace gossamer::test
