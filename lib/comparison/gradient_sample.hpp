#pragma once

#include <map>
#include <span>
#include <string>
#include <vector>

#include "base/dtype.hpp"

namespace gossamer {

/// One array of a gradient, in the caller's memory.
struct GradientArray {
  std::string name;
  Shape shape;
  const std::byte* data = nullptr;  ///< Null stands for zeros.
  bool is_exact = false;            ///< The training sends this array uncompressed, whatever the codec.
};

/// Keeps the same parts of several gradients of one model. If the model is small enough, it keeps all of them.
///
/// Large arrays are cut into *tiles*, which are matrices with a stride between their rows. A tile is still so large
/// that low-rank and sparse codecs treat it about as they treat its array. The tiles are drawn by systematic sampling,
/// with a probability that grows with their share of the values and of the first gradient's squared norm. A sum over
/// the tiles, each with its weight, estimates the sum over the whole model (Horvitz and Thompson, 1952).
class GradientSample {
 public:
  struct Array {
    std::string name;
    Shape shape;
    bool is_exact;
  };
  struct Tile {
    std::size_t array;
    Shape shape;
    std::size_t first;   ///< The tile's first value has this place in the array.
    std::size_t stride;  ///< So many of the array's values lie between the beginnings of two rows.
    std::size_t rows;
    double weight = 1;  ///< This is the inverse of the probability with which the tile was drawn.
    /// One entry for each gradient. An empty entry stands for zeros.
    std::vector<std::vector<float>> values{};
  };

  /// The sample of a gradient has about `budget` values.
  explicit GradientSample(std::size_t budget) noexcept : budget_(budget) {}

  /// Arrays go by their names. An array that some gradients lack counts as zeros there. Throws `argument`.
  void add(std::span<const GradientArray> gradient);

  [[nodiscard]] std::size_t gradients() const noexcept { return gradients_; }
  [[nodiscard]] const std::vector<Array>& arrays() const noexcept { return arrays_; }
  [[nodiscard]] const std::vector<Tile>& tiles() const noexcept { return tiles_; }
  /// The share of the model's values that the tiles have.
  [[nodiscard]] double share() const noexcept;
  /// Whether some gradient has had the values of the gradient before it.
  [[nodiscard]] bool has_duplicates() const noexcept { return has_duplicates_; }

 private:
  void check(std::span<const GradientArray> gradient) const;
  void draw_tiles(std::span<const GradientArray* const> new_arrays);

  std::size_t budget_;
  std::size_t gradients_ = 0;
  std::vector<Array> arrays_;
  std::map<std::string, std::size_t> numbers_;  // of the arrays
  std::vector<Tile> tiles_;
  bool has_duplicates_ = false;
};

}  // namespace gossamer
