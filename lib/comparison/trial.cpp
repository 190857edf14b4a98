#include "lib/comparison/trial.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <random>

#include "compress/staging.hpp"

namespace gossamer {
namespace {

using Tile = GradientSample::Tile;

constexpr std::size_t kNoiseShift = 97;  // Each rank's noise begins so many values after that of the rank before.

std::vector<const Tile*> compressed_tiles(const GradientSample& sample) {
  std::vector<const Tile*> tiles;
  for (const Tile& tile : sample.tiles()) {
    if (!sample.arrays()[tile.array].is_exact) tiles.push_back(&tile);
  }
  return tiles;
}

std::vector<Shape> shapes_of(const std::vector<const Tile*>& tiles) {
  std::vector<Shape> shapes(tiles.size());
  std::ranges::transform(tiles, shapes.begin(), &Tile::shape);
  return shapes;
}

double root_of(double part, double whole) noexcept {
  return whole > 0 ? std::sqrt(part / whole) : 0;
}

}  // namespace

Trial::Trial(const GradientSample& sample, std::string_view codec, int ranks, Input input)
    : sample_(sample),
      ranks_(static_cast<std::size_t>(ranks)),
      sent_(compressed_tiles(sample)),
      ring_(ranks, codec, shapes_of(sent_)),
      sums_(sample.tiles().size()) {
  if (input != Input::noise) return;
  for (const Tile* const tile : sent_)
    noise_.resize(std::max(noise_.size(), tile->shape.count() + kNoiseShift * ranks_));
  std::seed_seq seed{ranks};
  std::ranges::generate(noise_, [bits = std::mt19937(seed), normal = std::normal_distribution<float>()]() mutable {
    return normal(bits);
  });
}

/// No two ranks of a call have the same gradient, and none comes again, unless there are too few.
std::span<const float> Trial::gradient(const Tile& tile, std::size_t rank) const noexcept {
  const std::size_t turn = (rank + calls_) % ranks_;
  if (!noise_.empty()) return std::span(noise_).subspan(kNoiseShift * turn, tile.shape.count());
  return tile.values[(calls_ * ranks_ + turn) % sample_.gradients()];
}

void Trial::average() {
  ring_.average([this](std::size_t rank, std::size_t tensor, MutableBytes values) {
    const std::span<const float> given = gradient(*sent_[tensor], rank);
    if (given.empty()) return void(std::ranges::fill(values, std::byte{0}));
    stage_out(sent_[tensor]->shape.dtype, given, values);
  });
}

void Trial::send() {
  average();
  ++calls_;
}

void Trial::measure() {
  average();
  std::size_t tensor = 0;
  double residual_squares = 0;
  for (std::size_t i = 0; i < sums_.size(); ++i) {
    const Tile& tile = sample_.tiles()[i];
    const bool is_sent = tensor < sent_.size() && sent_[tensor] == &tile;
    compare(tile, is_sent ? ring_.mean(tensor) : Bytes(), sums_[i]);
    if (is_sent) residual_squares += tile.weight * ring_.squared_residual(tensor++);
  }
  ++calls_;
  residuals_.push_back(root_of(residual_squares, gradient_squares_ / static_cast<double>(calls_)));
}

/// An empty `result` stands for the exact mean.
void Trial::compare(const Tile& tile, Bytes result, Sums& sums) {
  constexpr std::size_t kPiece = 2048;
  const std::size_t count = tile.shape.count();
  const std::size_t each = size_of(tile.shape.dtype);
  sums.exact.resize(count);
  sums.missed.resize(result.empty() ? 0 : count);
  std::array<float, kPiece> exact{};
  std::array<float, kPiece> missed{};
  gradient_squares_ += tile.weight * kernels::sum_of_squares(gradient(tile, 0));
  for (std::size_t first = 0; first < count; first += kPiece) {
    const std::size_t size = std::min(kPiece, count - first);
    exact.fill(0);
    for (std::size_t rank = 0; rank < ranks_; ++rank) {
      const std::span<const float> values = gradient(tile, rank);
      if (!values.empty()) kernels::add({exact.data(), size}, values.subspan(first, size));
    }
    for (float& value : exact) value /= static_cast<float>(ranks_);
    exact_squares_ += tile.weight * kernels::sum_of_squares({exact.data(), size});
    kernels::add(std::span(sums.exact).subspan(first, size), {exact.data(), size});
    if (result.empty()) continue;
    stage_in(tile.shape.dtype, result.subspan(first * each, size * each), {missed.data(), size});
    for (std::size_t i = 0; i < size; ++i) missed[i] -= exact[i];
    missed_squares_ += tile.weight * kernels::sum_of_squares({missed.data(), size});
    kernels::add(std::span(sums.missed).subspan(first, size), {missed.data(), size});
  }
}

double Trial::error() const noexcept {
  return root_of(missed_squares_, exact_squares_);
}

double Trial::lasting_error() const noexcept {
  double missed = 0;
  double exact = 0;
  for (std::size_t i = 0; i < sums_.size(); ++i) {
    missed += sample_.tiles()[i].weight * kernels::sum_of_squares(sums_[i].missed);
    exact += sample_.tiles()[i].weight * kernels::sum_of_squares(sums_[i].exact);
  }
  return root_of(missed, exact);
}

}  // namespace gossamer
