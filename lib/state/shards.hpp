#pragma once

#include <span>
#include <vector>

#include "base/dtype.hpp"
#include "base/element_range.hpp"

namespace gossamer {

/// How a sharded tensor is divided: each rank owns consecutive rows, after those of the ranks before it.
class Shards {
 public:
  /// `rows` is by rank. Throws `mismatch` unless these are all rows of the shape, which has at least one dimension.
  Shards(std::string_view tensor, Shape whole, std::vector<std::size_t> rows);

  [[nodiscard]] int ranks() const noexcept { return static_cast<int>(rows_.size()); }
  [[nodiscard]] DType dtype() const noexcept { return whole_.dtype; }
  [[nodiscard]] const Shape& whole() const noexcept { return whole_; }
  /// The rank's elements in an array in which the shards begin `stride` elements apart, or follow each other if that is
  /// 0. An empty shard begins at 0.
  [[nodiscard]] ElementRange of(int rank, std::size_t stride = 0) const noexcept {
    const auto index = static_cast<std::size_t>(rank);
    const std::size_t count = borders_[index + 1] - borders_[index];
    if (count == 0) return {};
    return {stride == 0 ? borders_[index] : index * stride, count};
  }
  [[nodiscard]] std::size_t elements_before(int rank) const noexcept {
    return borders_[static_cast<std::size_t>(rank)];
  }
  [[nodiscard]] std::size_t bytes_of(int rank) const noexcept { return of(rank).count * size_of(dtype()); }
  [[nodiscard]] std::vector<Shape> shapes_of(std::span<const int> owners) const;
  [[nodiscard]] std::uint64_t hash() const noexcept;
  /// Throws `argument` if the shards would overlap, or lie beyond all memory.
  void check_stride(std::size_t stride) const;

 private:
  Shape whole_;
  std::vector<std::size_t> rows_;
  std::vector<std::size_t> borders_;  // The elements before each shard, and the number of all elements.
};

}  // namespace gossamer
