// Eigenvalues of mixing matrices and Laplacians. No other file of the folder includes Eigen.
#include "topology/spectrum.hpp"

#include <Eigen/Eigenvalues>
#include <algorithm>
#include <cmath>
#include <numbers>

namespace gossamer {
namespace {

using Round = std::vector<Neighbourhood>;
using Eigen::Index;
using Eigen::MatrixXd;
using Eigen::VectorXd;

// Most ranks for which an eigensolver is not too slow: it takes seconds above.
constexpr std::size_t kDense = 512;
constexpr std::size_t kDenseSymmetric = 1024;
constexpr double kExact = 1e-12;      // smaller values are 0 but for rounding
constexpr double kSuspicious = 1e-3;  // an eigensolver may find such an eigenvalue where the true one is 0

// The eigenvalues besides 0 are p for a complete graph of p ranks, and 2 − 2·cos(2πk/p) for a ring. A ring of two ranks
// is a complete graph: it has one edge, not two.
LaplacianRange laplacian_range(const Dimension& dimension) {
  const auto ranks = static_cast<double>(dimension.size);
  if (dimension.direct || dimension.size == 2) return {ranks, ranks};
  const double angle = 2 * std::numbers::pi / ranks;
  const std::size_t half = dimension.size / 2;
  const std::vector<std::size_t> distances = dimension.distances();
  const auto eigenvalue = [&](std::size_t waves) {  // The matrix is circulant, so its eigenvectors are waves.
    double sum = 0;
    for (const std::size_t distance : distances) sum += 2 - 2 * std::cos(angle * static_cast<double>(waves * distance));
    return sum;
  };
  LaplacianRange range{eigenvalue(1), eigenvalue(half)};  // Without chords the eigenvalues ascend.
  for (std::size_t waves = 1; dimension.has_chords && waves <= half; ++waves)
    range = {std::min(range.second, eigenvalue(waves)), std::max(range.largest, eigenvalue(waves))};
  return range;
}

// Eigen's solvers also instantiate all that eigenvectors need, which doubles the time to compile this file. The next
// three functions take only the solvers' steps for eigenvalues.

// In ascending order.
VectorXd tridiagonal_eigenvalues(const VectorXd& diagonal, const VectorXd& beside) {
  Eigen::SelfAdjointEigenSolver<MatrixXd> solver;
  return solver.computeFromTridiagonal(diagonal, beside, Eigen::EigenvaluesOnly).eigenvalues();
}

// In ascending order. Reads the lower triangle.
VectorXd symmetric_eigenvalues(const MatrixXd& matrix) {
  const double scale = matrix.cwiseAbs().maxCoeff();
  if (matrix.rows() == 1 || scale == 0) return matrix.diagonal();
  const Eigen::Tridiagonalization<MatrixXd> reduced(MatrixXd(matrix / scale));
  return tridiagonal_eigenvalues(reduced.diagonal(), reduced.subDiagonal()) * scale;
}

// The largest modulus of an eigenvalue. The real Schur form has a 2×2 block for each pair of complex eigenvalues, and
// the block's determinant is the square of their modulus.
double spectral_radius(const MatrixXd& matrix) {
  const MatrixXd hessenberg = Eigen::HessenbergDecomposition<MatrixXd>(matrix).matrixH();
  Eigen::RealSchur<MatrixXd> schur(matrix.rows());
  const MatrixXd& form = schur.computeFromHessenberg(hessenberg, MatrixXd(), false).matrixT();
  double radius = 0;
  for (Index i = 0; i < form.rows(); ++i) {
    double modulus = std::abs(form(i, i));
    if (i + 1 < form.rows() && form(i + 1, i) != 0) {
      modulus = std::sqrt(std::abs(form(i, i) * form(i + 1, i + 1) - form(i, i + 1) * form(i + 1, i)));
      ++i;
    }
    radius = std::max(radius, modulus);
  }
  return radius;
}

// One round of gossip on the columns of x: W·x, or Wᵀ·x if `transposed`.
template <typename Values>
Values mix(const Round& round, const Values& x, bool transposed) {
  Values y(x.rows(), x.cols());
  for (Index i = 0; i < x.rows(); ++i) {
    const Neighbourhood& row = round[static_cast<std::size_t>(i)];
    y.row(i) = row.self_weight * x.row(i);
    for (const Edge& edge : transposed ? row.out : row.in) y.row(i) += edge.weight * x.row(edge.rank);
  }
  return y;
}

template <typename Values>
Values mix_a_period(const std::vector<Round>& rounds, Values x, bool transposed) {
  for (std::size_t t = 0; t < rounds.size(); ++t) {
    x = mix(rounds[transposed ? rounds.size() - 1 - t : t], x, transposed);
  }
  return x;
}

template <typename Values>
void remove_mean(Values& x) {
  const auto mean = x.colwise().mean().eval();
  x.rowwise() -= mean;
}

// The largest modulus of an eigenvalue but 1 of a symmetric mixing matrix, by Lanczos' iteration. Each vector is
// orthogonalised against all earlier ones.
double lanczos_radius(const std::vector<Round>& rounds, const VectorXd& start) {
  const Index steps = std::min<Index>(start.size() - 1, 300);
  MatrixXd basis(start.size(), steps);
  VectorXd diagonal(steps);
  VectorXd beside(steps);
  Index done = 0;
  for (VectorXd next = start.normalized(); done < steps; ++done) {
    basis.col(done) = next;
    VectorXd image = mix(rounds.front(), next, false);
    remove_mean(image);
    diagonal[done] = image.dot(next);
    for (int twice = 0; twice < 2; ++twice) {
      image -= basis.leftCols(done + 1) * (basis.leftCols(done + 1).transpose() * image);
    }
    beside[done] = image.norm();
    if (beside[done] < kExact) {
      ++done;
      break;
    }
    next = image / beside[done];
  }
  return tridiagonal_eigenvalues(diagonal.head(done), beside.head(done - 1)).cwiseAbs().maxCoeff();
}

// The largest modulus of an eigenvalue but 1 of the product of a period's mixing matrices, by power iteration: the
// factor by which a period changes the length of a vector, geometric mean over the second thousand of periods.
double power_iteration_radius(const std::vector<Round>& rounds, VectorXd x, bool transposed) {
  constexpr int kPeriods = 1000;
  double logarithm = 0;
  for (int period = 0; period < 2 * kPeriods; ++period) {
    x = mix_a_period(rounds, x, transposed);
    remove_mean(x);
    const double norm = x.norm();
    if (norm < kExact) return 0;
    x /= norm;
    if (period >= kPeriods) logarithm += std::log(norm);
  }
  return std::exp(logarithm / kPeriods);
}

double sparse_radius(const std::vector<Round>& rounds, bool transposed, bool single_symmetric) {
  Random random(0, "spectrum");
  VectorXd start(static_cast<Index>(rounds.front().size()));
  for (double& value : start) value = to_unit(random()) - 0.5;
  remove_mean(start);
  if (single_symmetric) return lanczos_radius(rounds, start);
  return power_iteration_radius(rounds, start.normalized(), transposed);
}

// A nilpotent matrix, whose n-th power is 0, has no eigenvalue but 0. An eigensolver finds this 0 only to within the
// n-th root of a rounding error. Squaring such a matrix log2 n times shows it: one of the squares vanishes.
bool is_nilpotent(MatrixXd matrix) {
  for (Index power = 1; power < matrix.rows(); power *= 2) {
    matrix /= matrix.norm();
    matrix = matrix * matrix;
    if (matrix.norm() < kExact) return true;
  }
  return false;
}

double dense_radius(const std::vector<Round>& rounds, bool transposed, bool single_symmetric) {
  const auto size = static_cast<Index>(rounds.front().size());
  MatrixXd rest = mix_a_period(rounds, MatrixXd(MatrixXd::Identity(size, size)), transposed);
  remove_mean(rest);  // replaces the eigenvalue 1 of consensus by 0 and keeps the others
  if (rest.cwiseAbs().maxCoeff() < kExact) return 0;
  if (single_symmetric) return symmetric_eigenvalues(rest).cwiseAbs().maxCoeff();
  const double radius = spectral_radius(rest);
  return radius < kSuspicious && is_nilpotent(rest) ? 0 : radius;
}

}  // namespace

double LaplacianRange::gap(double weight) const noexcept {
  return 1 - std::max(std::abs(1 - weight * second), std::abs(1 - weight * largest));
}

// The Laplacian of each dimension acts on one digit alone, so that the Laplacians commute: the eigenvalues of their sum
// are the sums of one eigenvalue of each. In the second smallest sum all but one are 0.
LaplacianRange laplacian_range(std::span<const Dimension> dimensions) {
  LaplacianRange sum;
  for (const Dimension& dimension : dimensions) {
    const LaplacianRange range = laplacian_range(dimension);
    sum.second = sum.largest == 0 ? range.second : std::min(sum.second, range.second);
    sum.largest += range.largest;
  }
  return sum;
}

LaplacianRange laplacian_range(const GossipGraph& graph) {
  const auto size = static_cast<Index>(graph.size);
  if (size == 1) return {};
  MatrixXd laplacian = MatrixXd::Zero(size, size);
  for (const Arc& arc : graph.rounds.front().arcs) {
    const auto to = static_cast<Index>(arc.to);
    laplacian(to, to) += 1;
    laplacian(to, static_cast<Index>(arc.from)) -= 1;
  }
  const VectorXd values = symmetric_eigenvalues(laplacian);
  return {values[1], values[size - 1]};
}

double gossip_spectral_gap(const std::vector<std::vector<Neighbourhood>>& rounds, bool row_stochastic, bool symmetric) {
  const std::size_t size = rounds.front().size();
  if (size == 1) return 1;
  // A matrix and its transpose have the same eigenvalues. remove_mean() needs the one whose rows sum to 1.
  const bool transposed = !row_stochastic;
  const bool single_symmetric = symmetric && rounds.size() == 1;
  const double radius = size <= (single_symmetric ? kDenseSymmetric : kDense)
                            ? dense_radius(rounds, transposed, single_symmetric)
                            : sparse_radius(rounds, transposed, single_symmetric);
  return 1 - std::pow(radius, 1 / static_cast<double>(rounds.size()));
}

std::optional<double> least_eigenvalue(const std::vector<Neighbourhood>& round) {
  if (round.size() > kDenseSymmetric) return std::nullopt;
  const auto size = static_cast<Index>(round.size());
  const MatrixXd matrix = mix(round, MatrixXd(MatrixXd::Identity(size, size)), false);
  return symmetric_eigenvalues(matrix)[0];
}

}  // namespace gossamer
