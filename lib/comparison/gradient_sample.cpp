#include "lib/comparison/gradient_sample.hpp"

#include <algorithm>
#include <cmath>
#include <limits>
#include <numeric>
#include <set>

#include "base/error.hpp"
#include "compress/staging.hpp"

namespace gossamer {
namespace {

using Tile = GradientSample::Tile;

// Sixteen calls of rank 4 deliver 64 directions of a matrix. A much smaller tile would have hardly any more.
constexpr std::size_t kTileSide = 512;
constexpr std::size_t kTileValues = kTileSide * kTileSide;

Tile whole_array(std::size_t number, const Shape& shape) {
  return {.array = number, .shape = shape, .first = 0, .stride = shape.count(), .rows = 1};
}

/// Neighbouring rows go to different tiles, since the rows of an embedding have very different gradients.
std::vector<Tile> tiles_of(std::size_t number, const Shape& shape) {
  if (shape.count() <= kTileValues) return {whole_array(number, shape)};
  const bool is_matrix = shape.dims.size() > 1;
  const std::size_t rows = is_matrix ? shape.dims.front() : 1;
  const std::size_t columns = shape.count() / rows;
  const std::size_t windows = divide_up(columns, std::max(kTileSide, kTileValues / rows));
  const std::size_t width = divide_up(columns, windows);
  const std::size_t phases = divide_up(rows, kTileValues / width);
  std::vector<Tile> tiles;
  for (std::size_t phase = 0; phase < phases; ++phase) {
    for (std::size_t column = 0; column < columns; column += width) {
      const std::size_t height = divide_up(rows - phase, phases);
      Shape own{shape.dtype, {height, std::min(width, columns - column)}};
      if (!is_matrix) own.dims.erase(own.dims.begin());
      tiles.push_back({number, std::move(own), phase * columns + column, phases * columns, height});
    }
  }
  return tiles;
}

std::vector<float> values_of(const Tile& tile, const GradientArray& array) {
  if (array.data == nullptr) return {};
  std::vector<float> values(tile.shape.count());
  const std::size_t width = values.size() / tile.rows;
  const std::size_t each = size_of(array.shape.dtype);
  for (std::size_t row = 0; row < tile.rows; ++row) {
    const Bytes stored(array.data + (tile.first + row * tile.stride) * each, width * each);
    stage_in(array.shape.dtype, stored, std::span(values).subspan(row * width, width));
  }
  return values;
}

/// Returns the probabilities for which the drawn tiles are expected to have `budget` values. The variance is least if
/// a probability goes by the tile's importance over the root of its size.
std::vector<double> probabilities_of(std::span<const Tile> tiles, std::span<const double> squares, double budget) {
  constexpr int kHalvings = 100;
  const auto size = [&](std::size_t i) { return static_cast<double>(tiles[i].shape.count()); };
  const double all_squares = std::accumulate(squares.begin(), squares.end(), std::numeric_limits<double>::min());
  double all_values = 0;
  for (std::size_t i = 0; i < tiles.size(); ++i) all_values += size(i);
  std::vector<double> probabilities(tiles.size());
  double low = 0;
  double high = all_values;
  for (int halving = 0; halving < kHalvings; ++halving) {
    const double factor = (low + high) / 2;
    double expected = 0;
    for (std::size_t i = 0; i < tiles.size(); ++i) {
      const double importance = squares[i] / all_squares + size(i) / all_values;
      probabilities[i] = std::min(factor * importance / std::sqrt(size(i)), 1.0);
      expected += probabilities[i] * size(i);
    }
    (expected > budget ? high : low) = factor;
  }
  return probabilities;
}

bool fits_floats(const GradientArray& array) noexcept {
  if (array.data == nullptr) return true;
  if (array.shape.dtype != DType::float64)
    return kernels::all_finite(array.shape.dtype, {array.data, array.shape.bytes()});
  const std::span values(reinterpret_cast<const double*>(array.data), array.shape.count());
  constexpr auto kMost = static_cast<double>(std::numeric_limits<float>::max());
  return std::ranges::all_of(values, [](double each) { return std::abs(each) <= kMost; });
}

}  // namespace

void GradientSample::check(std::span<const GradientArray> gradient) const {
  std::set<std::string_view> names;
  for (const GradientArray& array : gradient) {
    if (!names.insert(array.name).second) fail(Status::argument, "two arrays have the name '", array.name, "'");
    if (!fits_floats(array)) {
      fail(Status::argument, "'", array.name,
           "' has NaN or Inf, or a value beyond float32: take the gradients of another step");
    }
    const auto known = numbers_.find(array.name);
    if (known != numbers_.end() && arrays_[known->second].shape.dims != array.shape.dims) {
      fail(Status::argument, "step ", gradients_, " differs from an earlier step in the shape of '", array.name, "'");
    }
  }
  const auto is_known = [&](const GradientArray& array) { return numbers_.contains(array.name); };
  if (!arrays_.empty() && !gradient.empty() && std::ranges::none_of(gradient, is_known)) {
    fail(Status::argument, "step ", gradients_, " differs from step 0 in '", arrays_.front().name,
         "', and in all other names: the steps must be of the same model");
  }
}

void GradientSample::add(std::span<const GradientArray> gradient) {
  check(gradient);
  std::vector<const GradientArray*> new_arrays;
  for (const GradientArray& array : gradient) {
    if (!numbers_.contains(array.name) && array.shape.count() > 0) new_arrays.push_back(&array);
  }
  draw_tiles(new_arrays);
  std::vector<const GradientArray*> given(arrays_.size());
  for (const GradientArray& array : gradient) {
    if (array.shape.count() > 0) given[numbers_.at(array.name)] = &array;
  }
  bool is_duplicate = gradients_ > 0;
  for (Tile& tile : tiles_) {
    tile.values.resize(gradients_ + 1);
    if (given[tile.array] != nullptr) tile.values.back() = values_of(tile, *given[tile.array]);
    is_duplicate = is_duplicate && tile.values.back() == tile.values[gradients_ - 1];
  }
  has_duplicates_ |= is_duplicate;
  ++gradients_;
}

/// Arrays that the first gradient lacks get as much of a further budget as they have of the model.
void GradientSample::draw_tiles(std::span<const GradientArray* const> new_arrays) {
  const std::size_t first_new = arrays_.size();
  double of_new = 0;
  double of_all = 0;
  for (const GradientArray* const array : new_arrays) {
    numbers_.emplace(array->name, arrays_.size());
    arrays_.push_back({array->name, array->shape, array->is_exact});
    of_new += static_cast<double>(array->shape.count());
  }
  for (const Array& array : arrays_) of_all += static_cast<double>(array.shape.count());
  if (of_all <= static_cast<double>(budget_)) {
    for (std::size_t i = first_new; i < arrays_.size(); ++i) tiles_.push_back(whole_array(i, arrays_[i].shape));
    return;
  }
  std::vector<Tile> tiles;
  std::vector<double> squares;
  for (std::size_t i = first_new; i < arrays_.size(); ++i) {
    for (Tile& tile : tiles_of(i, arrays_[i].shape)) {
      squares.push_back(kernels::sum_of_squares(values_of(tile, *new_arrays[i - first_new])));
      tiles.push_back(std::move(tile));
    }
  }
  const double budget = std::max(static_cast<double>(budget_) * of_new / of_all, static_cast<double>(kTileValues));
  const std::vector<double> probabilities = probabilities_of(tiles, squares, budget);
  // Tiles of one shape come in a row, so that each kind of layer gets its share of the draws.
  std::vector<std::size_t> order(tiles.size());
  std::iota(order.begin(), order.end(), 0);
  std::ranges::stable_sort(
      order, {}, [&](std::size_t i) -> const auto& { return arrays_[tiles[i].array].shape.dims; });
  double position = 0.5;
  for (const std::size_t i : order) {
    position += probabilities[i];
    if (position < 1) continue;
    position -= 1;
    tiles[i].weight = 1 / probabilities[i];
    tiles_.push_back(std::move(tiles[i]));
  }
}

double GradientSample::share() const noexcept {
  std::size_t kept = 0;
  std::size_t all = 0;
  for (const Tile& tile : tiles_) kept += tile.shape.count();
  for (const Array& array : arrays_) all += array.shape.count();
  return kept == all ? 1 : static_cast<double>(kept) / static_cast<double>(all);
}

}  // namespace gossamer
