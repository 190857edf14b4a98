#include "lib/state/matrices.hpp"

#include <algorithm>

#include "base/philox.hpp"
#include "compress/low_rank/flat_spectrum.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kShortestSide = 8;
constexpr std::size_t kLeastRowsOfPiece = 32;
constexpr std::size_t kLeastElementsOfPiece = 16384;
// A matrix stays whole up to the first number of operations for each element. Its blocks get the second number at most,
// since large models consist of blocks. A core then flattens ten million elements in less than a second.
constexpr double kMostOperations = 3000;
constexpr double kOperationsOfBlock = 1600;

std::size_t number_of_blocks(const Matrices::Matrix& matrix) noexcept {
  if (flattening_operations(matrix.rows, matrix.columns) <= kMostOperations) return 1;
  std::size_t rows = 1;
  while (flattening_operations(rows + 1, matrix.columns) <= kOperationsOfBlock) ++rows;
  return (matrix.rows + rows - 1) / rows;
}

}  // namespace

Matrices Matrices::of(const Shape& shape) {
  const auto rows = std::ranges::find_if(shape.dims, [](std::size_t dim) { return dim > 1; });
  Matrices matrices;
  rows == shape.dims.end() ? matrices.append(1, shape.count()) : matrices.append(*rows, shape.count() / *rows);
  return matrices;
}

Matrices Matrices::of(const Shape& shape, Matrices packed) {
  return packed.arrays_.empty() ? of(shape) : std::move(packed);
}

void Matrices::append(std::size_t rows, std::size_t columns) {
  if (std::min(rows, columns) >= kShortestSide) all_.push_back({count_, rows, columns});
  if (rows * columns > 0) arrays_.push_back({count_, rows * columns});
  appended_.push_back({count_, rows, columns});
  count_ += rows * columns;
}

void Matrices::append(const Matrices& other) {
  for (const Matrix& each : other.all_) all_.push_back({count_ + each.offset, each.rows, each.columns});
  for (const ElementRange& each : other.arrays_) arrays_.push_back({count_ + each.offset, each.count});
  for (const Matrix& each : other.appended_) appended_.push_back({count_ + each.offset, each.rows, each.columns});
  count_ += other.count_;
}

Shape Matrices::shape(DType dtype) const {
  if (empty() || all_.front().count() < count_) return {dtype, {count_}};
  return {dtype, {all_.front().rows, all_.front().columns}};
}

std::uint64_t Matrices::hash(std::uint64_t start) const noexcept {
  start = fnv1a(reinterpret_cast<const char*>(arrays_.data()), arrays_.size() * sizeof(ElementRange), start);
  return fnv1a(reinterpret_cast<const char*>(all_.data()), all_.size() * sizeof(Matrix), start);
}

/// Prefers an end of the matrix, if that is no further away than `tolerance`.
std::size_t Matrices::border_near(std::size_t wanted, std::size_t tolerance) const noexcept {
  const auto matrix = std::ranges::upper_bound(all_, wanted, {}, &Matrix::end);
  if (matrix == all_.end() || wanted <= matrix->offset) return wanted;
  const std::size_t before = wanted - matrix->offset;
  const std::size_t after = matrix->end() - wanted;
  const std::size_t nearer_end = before <= after ? matrix->offset : matrix->end();
  const std::size_t least_rows = std::max(kLeastRowsOfPiece, (kLeastElementsOfPiece - 1) / matrix->columns + 1);
  const std::size_t pieces = matrix->rows / least_rows;
  if (std::min(before, after) <= tolerance || pieces < 2) return nearer_end;
  const std::size_t piece = (before / matrix->columns * pieces + matrix->rows / 2) / matrix->rows;
  return matrix->offset + piece * matrix->rows / pieces * matrix->columns;
}

std::vector<ElementRange> Matrices::cut(std::size_t parts) const {
  const std::size_t each = count_ / parts;
  std::vector<ElementRange> ranges;
  std::size_t first = 0;
  for (std::size_t i = 1; i <= parts; ++i) {
    const std::size_t end = std::max(first, border_near(each * i + count_ % parts * i / parts, each / 8));
    ranges.push_back({first, end - first});
    first = end;
  }
  return ranges;
}

Matrices Matrices::within(ElementRange part) const {
  Matrices inside;
  inside.count_ = part.count;
  for (const ElementRange& each : arrays_in(part)) inside.arrays_.push_back({each.offset - part.offset, each.count});
  for (const Matrix& each : all_) {
    const ElementRange piece = part.within({each.offset, each.count()});
    if (piece.count > 0) inside.all_.push_back({piece.offset - part.offset, piece.count / each.columns, each.columns});
  }
  return inside;
}

std::vector<Matrices::Matrix> Matrices::blocks() const {
  std::vector<Matrix> blocks;
  for (const Matrix& each : all_) {
    const std::size_t number = number_of_blocks(each);
    for (std::size_t i = 0; i < number; ++i) {
      const std::size_t first = i * each.rows / number;
      blocks.push_back({each.offset + first * each.columns, (i + 1) * each.rows / number - first, each.columns});
    }
  }
  return blocks;
}

std::vector<ElementRange> Matrices::arrays_in(ElementRange part) const {
  std::vector<ElementRange> pieces;
  for (const ElementRange& each : arrays_) {
    if (const ElementRange piece = part.within(each); piece.count > 0) pieces.push_back(piece);
  }
  return pieces;
}

}  // namespace gossamer
