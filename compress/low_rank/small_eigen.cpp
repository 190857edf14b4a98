// Eigen's solver takes long to compile, so this file includes no other header of the project.
#include "compress/low_rank/small_eigen.hpp"

#include <Eigen/Eigenvalues>

namespace gossamer::low_rank {

SmallEigen::SmallEigen(const Matrix& symmetric, std::size_t rows) {
  using Bounded = Eigen::Matrix<double, Eigen::Dynamic, Eigen::Dynamic, Eigen::ColMajor, kMostRows, kMostRows>;
  const auto index = [](std::size_t i) { return static_cast<Eigen::Index>(i); };
  Bounded matrix(index(rows), index(rows));
  for (std::size_t k = 0; k < rows; ++k) {
    for (std::size_t i = 0; i < rows; ++i) matrix(index(i), index(k)) = symmetric[k][i];
  }
  const Eigen::SelfAdjointEigenSolver<Bounded> solver(matrix);
  for (std::size_t k = 0; k < rows; ++k) {
    values[k] = solver.eigenvalues()[index(k)];
    for (std::size_t i = 0; i < rows; ++i) vectors[k][i] = solver.eigenvectors()(index(i), index(k));
  }
}

}  // namespace gossamer::low_rank
