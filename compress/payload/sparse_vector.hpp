#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

namespace gossamer {

/// Entries (index, value) with strictly ascending indices. Memory is never given back, and grows to twice what is
/// needed, so that calls of like size stop allocating after the first.
class SparseVector {
 public:
  void clear() noexcept { size_ = 0; }
  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  [[nodiscard]] std::span<const std::uint32_t> indices() const noexcept { return {indices_.data(), size_}; }
  [[nodiscard]] std::span<const float> values() const noexcept { return {values_.data(), size_}; }
  [[nodiscard]] std::span<std::uint32_t> indices() noexcept { return {indices_.data(), size_}; }
  [[nodiscard]] std::span<float> values() noexcept { return {values_.data(), size_}; }

  /// Memory for `count` entries in all, and no more than that.
  void reserve(std::size_t count) {
    if (count <= indices_.size()) return;
    indices_.resize(count);
    values_.resize(count);
  }
  /// Memory for `count` entries beyond size(), to be written at end_indices() and end_values() and then added().
  void make_room(std::size_t count) {
    if (size_ + count > indices_.size()) reserve(2 * (size_ + count));
  }
  [[nodiscard]] std::uint32_t* end_indices() noexcept { return indices_.data() + size_; }
  [[nodiscard]] float* end_values() noexcept { return values_.data() + size_; }
  void added(std::size_t count) noexcept { size_ += count; }
  /// Drops the entries for whose value `keep` returns false.
  template <class Keep>
  void keep_if(const Keep& keep) noexcept {
    std::size_t kept = 0;
    for (std::size_t i = 0; i < size_; ++i) {
      const float value = values_[i];
      indices_[kept] = indices_[i];
      values_[kept] = value;
      kept += keep(value) ? 1 : 0;
    }
    size_ = kept;
  }

  /// `size` entries whose contents are unspecified until written.
  void resize(std::size_t size) {
    size_ = 0;
    make_room(size);
    size_ = size;
  }

 private:
  std::vector<std::uint32_t> indices_;
  std::vector<float> values_;
  std::size_t size_ = 0;
};

/// sum = a + b, values on common indices added. `sum` is neither a nor b.
void add_sparse(const SparseVector& a, const SparseVector& b, SparseVector& sum);

}  // namespace gossamer
