#include <algorithm>
#include <array>
#include <cmath>
#include <vector>

#include "compress/low_rank/factor_codec.hpp"
#include "compress/low_rank/matrix_options.hpp"
#include "compress/low_rank/orthonormal.hpp"
#include "compress/wire.hpp"

namespace gossamer {
namespace {

/// Solves equations with the matrix FᵀF + λI, where F has `rank` columns of length 1.
class RidgeSolver {
 public:
  RidgeSolver(std::size_t rank, double lambda) : rank_(rank), lambda_(lambda), lower_(rank * rank), row_(rank) {}

  /// `columns`: the columns of F one after another, each of `length` floats.
  void factorise(std::span<const float> columns, std::size_t length);
  /// `rows`: vectors of `rank` floats, one after another. Column i of `solved` becomes (FᵀF + λI)⁻¹ times vector i.
  void solve_rows(std::span<const float> rows, std::span<float> solved);

 private:
  double& lower(std::size_t i, std::size_t j) { return lower_[i * rank_ + j]; }

  std::size_t rank_;
  double lambda_;
  std::vector<double> lower_;  ///< Cholesky's factor of FᵀF + λI
  std::vector<double> row_;
};

void RidgeSolver::factorise(std::span<const float> columns, std::size_t length) {
  for (std::size_t i = 0; i < rank_; ++i) {
    for (std::size_t j = 0; j <= i; ++j) {
      double sum = dot(columns.subspan(i * length, length), columns.subspan(j * length, length));
      if (i == j) sum += lambda_;
      for (std::size_t k = 0; k < j; ++k) sum -= lower(i, k) * lower(j, k);
      lower(i, j) = i == j ? std::sqrt(std::max(sum, lambda_ / 2)) : sum / lower(j, j);
    }
  }
}

void RidgeSolver::solve_rows(std::span<const float> rows, std::span<float> solved) {
  const std::size_t count = rank_ == 0 ? 0 : rows.size() / rank_;
  for (std::size_t i = 0; i < count; ++i) {
    for (std::size_t k = 0; k < rank_; ++k) {
      double sum = static_cast<double>(rows[i * rank_ + k]);
      for (std::size_t j = 0; j < k; ++j) sum -= lower(k, j) * row_[j];
      row_[k] = sum / lower(k, k);
    }
    for (std::size_t k = rank_; k-- > 0;) {
      for (std::size_t j = k + 1; j < rank_; ++j) row_[k] -= lower(j, k) * row_[j];
      row_[k] /= lower(k, k);
      solved[k * count + i] = static_cast<float>(row_[k]);
    }
  }
}

/// GradZip (Cho, Muthusamy, Nemanich, Puri, "GradZip: gradient compression using alternating matrix factorization for
/// large-scale deep learning", NeurIPS 2019 workshop): one step of alternating least squares per call, warm-started.
///
/// P = (Σ M Q)(QᵀQ + λI)⁻¹, then Q' = (Σ Mᵀ P)(PᵀP + λI)⁻¹; the result is P Q'ᵀ. The columns of Q and P are scaled to
/// length 1 before they are used, so that λ is relative to 1 whatever the gradient's unit, and no sum exceeds the
/// ranks' Frobenius norms; columns of zeros become random ones. As λ goes to 0, P Q'ᵀ becomes PowerSGD's projection
/// onto the columns of P.
class GradZip final : public FactorCodec {
 public:
  GradZip(low_rank::Sides sides, std::size_t rank, std::string_view wire, double lambda)
      : FactorCodec(sides, rank), wire_(wire), solver_(rank, lambda), q_(rank * sides.cols), p_(rank * sides.rows) {}

  [[nodiscard]] std::string_view name() const noexcept override { return "gradzip.1"; }
  [[nodiscard]] std::span<float> state() noexcept override { return q_; }
  [[nodiscard]] std::vector<std::size_t> vectors() const override { return {p_.size(), q_.size()}; }
  [[nodiscard]] std::string_view wire() const noexcept override { return wire_; }

  Task run(VectorSums& ranks, Chunk tensor, StepContext context) override;
  [[nodiscard]] Factors sum() const noexcept override { return {p_, q_}; }
  [[nodiscard]] Factors own_part() const noexcept override { return {p_, own_}; }

 private:
  std::string_view wire_;
  RidgeSolver solver_;
  std::vector<float> q_;    ///< rank × cols; zero until the first call
  std::vector<float> p_;    ///< rank × rows
  std::vector<float> own_;  ///< this rank's part of q_
};

/// Scales every column to length 1. A column of zeros becomes a random one.
void scale_columns(std::span<float> columns, std::size_t length, RandomVectors random) {
  for (std::size_t at = 0; at < columns.size(); at += length) {
    orthonormalise(columns.subspan(at, length), length, random);
  }
}

Task GradZip::run(VectorSums& ranks, Chunk tensor, StepContext context) {
  scale_columns(q_, sides().cols, {context.shared, 0});
  co_await sum_product(ranks, 0, tensor, q_, false);
  solver_.factorise(q_, sides().cols);
  solver_.solve_rows(ranks.result(), p_);

  scale_columns(p_, sides().rows, {context.shared, 1});
  co_await sum_product(ranks, 1, tensor, p_, true);
  solver_.factorise(p_, sides().rows);
  solver_.solve_rows(ranks.result(), q_);
  const std::span<const float> own = ranks.own_part();
  own_.resize(own.size());
  solver_.solve_rows(own, own_);
}

constexpr std::array kGradzipKeys = {
    low_rank::kRankKey,
    kWireKey,
    Key{"lambda", "1e-4",
        "the penalty on the factors' lengths, 1e-9 to 1. The penalty is relative to columns of length 1"},
};

std::unique_ptr<TensorCodec> make_gradzip(const Options& options, const Shape& shape) {
  const low_rank::Sides sides = low_rank::sides_of(shape);
  const std::size_t rank = low_rank::rank_of(options, sides);
  return std::make_unique<GradZip>(sides, rank, wire_of(options), options.real("lambda", 1e-9, 1));
}

}  // namespace

CodecEntry gradzip_entry() noexcept {
  return {.name = "gradzip",
          .summary = "low-rank factors by alternating least squares, summed exactly (GradZip)",
          .error_feedback = true,
          .needs_matrix = true,
          .error = 1,
          .keys = kGradzipKeys,
          .make = make_gradzip};
}

}  // namespace gossamer
