#pragma once

#include <vector>

#include "base/dtype.hpp"
#include "base/element_range.hpp"

namespace gossamer {

/// Says which arrays are packed into an array, and which of those are the matrices that outer steps flatten. Both sides
/// of such a matrix have at least 8 elements. Saved states of fragments depend on the cuts that this class makes.
class Matrices {
 public:
  struct Matrix {
    std::size_t offset = 0;  ///< The first element has this number in the array.
    std::size_t rows = 0;
    std::size_t columns = 0;

    [[nodiscard]] std::size_t count() const noexcept { return rows * columns; }
    [[nodiscard]] std::size_t end() const noexcept { return offset + count(); }
  };

  /// The rows are the first dimension that is longer than 1, and the columns are all later dimensions.
  static Matrices of(const Shape& shape);
  /// Returns `packed`, unless nothing has been appended to it.
  static Matrices of(const Shape& shape, Matrices packed);
  /// These two functions lengthen the array.
  void append(std::size_t rows, std::size_t columns);
  void append(const Matrices& other);

  /// Whether there is no matrix.
  [[nodiscard]] bool empty() const noexcept { return all_.empty(); }
  [[nodiscard]] std::size_t count() const noexcept { return count_; }
  /// The shape has two dimensions if the array is a single matrix, and otherwise one.
  [[nodiscard]] Shape shape(DType dtype) const;
  [[nodiscard]] std::uint64_t hash(std::uint64_t start) const noexcept;

  /// Cuts the array into consecutive parts of about the same length, some of which may be empty. A cut inside a matrix
  /// goes between rows, and leaves no piece with fewer than 32 rows or 16,384 elements.
  [[nodiscard]] std::vector<ElementRange> cut(std::size_t parts) const;
  /// The matrices of a part that cut() has returned, with offsets from the beginning of that part.
  [[nodiscard]] Matrices within(ElementRange part) const;
  /// The matrices in their order, with large ones cut into blocks of rows. That bounds the work for each element.
  [[nodiscard]] std::vector<Matrix> blocks() const;
  /// All arrays that append() has got, also those with short sides.
  [[nodiscard]] const std::vector<Matrix>& appended() const noexcept { return appended_; }
  /// What each packed array has of `part`, whether the array is a matrix or not. No range is empty.
  [[nodiscard]] std::vector<ElementRange> arrays_in(ElementRange part) const;

 private:
  [[nodiscard]] std::size_t border_near(std::size_t wanted, std::size_t tolerance) const noexcept;

  std::vector<Matrix> all_;
  std::vector<Matrix> appended_;
  std::vector<ElementRange> arrays_;
  std::size_t count_ = 0;  // The array has so many elements, including those between the matrices.
};

}  // namespace gossamer
