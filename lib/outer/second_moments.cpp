#include "lib/outer/second_moments.hpp"

#include <algorithm>
#include <bit>
#include <cmath>
#include <numeric>
#include <vector>

#include "compress/kernels/half.hpp"
#include "compress/kernels/row_kernels.hpp"
#include "compress/staging.hpp"

namespace gossamer {
namespace {

// An array's sums begin with these numbers. Then come the columns, the rows, and the loose values.
enum Head : std::uint8_t { kWeight, kHasValues, kLogarithm, kHeadCount };

// A rank has blown up if the ranks' mean is so many times their geometric mean. Its moments would stop all ranks.
constexpr double kMostSkew = 1e4;
// A row or column with less than this share of its target has no pattern that is worth scaling.
constexpr double kLeastShareOfTarget = 1e-12;

/// An array is taken for a matrix and some loose values after it, which count one by one.
struct Folding {
  std::size_t rows = 0;
  std::size_t columns = 0;
  std::size_t loose = 0;
};

/// The sums of a long and thin array would outweigh its compressed deltas, so it is folded into a square.
Folding folding_of(std::size_t rows, std::size_t columns) noexcept {
  constexpr std::size_t kLong = 1U << 14;
  constexpr std::size_t kThin = 8;
  const std::size_t count = rows * columns;
  if (std::max(rows, columns) > kLong && std::min(rows, columns) < kThin && count > 0) {
    const std::size_t side = std::size_t{1} << (std::bit_width(count) / 2);
    return {count / side, side, count % side};
  }
  return std::min(rows, columns) > 1 ? Folding{rows, columns, 0} : Folding{0, 0, count};
}

enum class Access : std::uint8_t { read, write };

/// `rows` rows of `columns` values each, from the value `first` on.
struct Block {
  std::size_t first = 0;
  std::size_t rows = 0;
  std::size_t columns = 0;
};

Block matrix_of(const Folding& folding) noexcept {
  return {0, folding.rows, folding.columns};
}

Block loose_row_of(const Folding& folding) noexcept {
  return {folding.rows * folding.columns, 1, folding.loose};
}

/// Calls work(type, row, number). 16-bit values pass through floats, few enough at a time to stay in the cache.
template <typename Work>
void for_each_row(const SecondMoments& moments, const Block& block, Access access, Work work) {
  if (block.columns == 0) return;
  const std::size_t size = size_of(moments.dtype);
  const auto row_at = [&](std::size_t i) {
    return static_cast<std::byte*>(moments.values) + (block.first + i * block.columns) * size;
  };
  if (size >= sizeof(float)) {
    for (std::size_t i = 0; i < block.rows; ++i) work(moments.dtype, row_at(i), i);
    return;
  }
  constexpr std::size_t kStagedValues = 2048;
  const std::size_t most_rows = std::max<std::size_t>(kStagedValues / block.columns, 1);
  std::vector<float> floats;
  for (std::size_t top = 0; top < block.rows; top += most_rows) {
    const std::size_t rows = std::min(most_rows, block.rows - top);
    const MutableBytes stored(row_at(top), row_at(top + rows));
    floats.resize(rows * block.columns);
    stage_in(moments.dtype, stored, floats);
    for (std::size_t i = 0; i < rows; ++i) work(DType::float32, &floats[i * block.columns], top + i);
    if (access == Access::write) stage_out(moments.dtype, floats, stored);
  }
}

std::vector<double> marginals_of(const SecondMoments& moments) {
  const Folding folding = folding_of(moments.rows, moments.columns);
  std::vector<double> sums(folding.columns + folding.rows + folding.loose);
  for_each_row(moments, matrix_of(folding), Access::read, [&](DType type, const void* row, std::size_t i) {
    sums[folding.columns + i] = kernels::add_row(type, row, std::span(sums).first(folding.columns));
  });
  for_each_row(moments, loose_row_of(folding), Access::read, [&](DType type, const void* row, std::size_t) {
    kernels::add_row(type, row, std::span(sums).last(folding.loose));
  });
  return sums;
}

/// Scales the columns and then the rows. An empty row or column gets the product of the targets. No value shrinks by
/// more than `least_factor`, since the mean of n ranks has at least an nth of each rank's value.
void scale_matrix(const SecondMoments& moments, const Block& matrix, std::span<const double> now,
                  std::span<const double> target, double least_factor) {
  const std::size_t columns = matrix.columns;
  const auto is_empty = [&](std::size_t k) { return now[k] <= kLeastShareOfTarget * target[k]; };
  const double total = std::reduce(target.begin(), target.begin() + static_cast<std::ptrdiff_t>(columns));
  if (total <= 0) return;
  std::vector<double> factors(columns), shares(columns), fillings(columns);
  for (std::size_t j = 0; j < columns; ++j) {
    shares[j] = target[j] / total;
    factors[j] = is_empty(j) ? 0 : target[j] / now[j];
    fillings[j] = is_empty(j) ? shares[j] : 0;
  }
  const double filled_share = std::reduce(fillings.begin(), fillings.end());
  for_each_row(moments, matrix, Access::write, [&](DType type, void* row, std::size_t i) {
    const std::size_t k = columns + i;
    const double wanted = target[k];
    kernels::RowScaling scaling{
        .factors = factors, .scale = 0, .fillings = shares, .filling_scale = wanted, .least_factor = least_factor};
    if (!is_empty(k)) {
      const double sum = kernels::weighted_row_sum(type, row, factors) + wanted * filled_share;
      scaling.scale = sum > 0 ? wanted / sum : 0;
      scaling.fillings = fillings;
      scaling.filling_scale = wanted * scaling.scale;
    }
    kernels::scale_row(type, row, scaling);
  });
}

std::vector<double> widened(std::span<const MomentSum> sums) {
  std::vector<double> wide(sums.size());
  std::ranges::transform(sums, wide.begin(), bfloat16_to_float);
  return wide;
}

/// The margin keeps the sum over the ranks finite.
bool are_sound(std::span<const double> marginals) noexcept {
  return std::ranges::all_of(marginals, [](double each) { return each >= 0 && each < 1e30; });
}

}  // namespace

std::size_t count_of_sums(std::size_t rows, std::size_t columns) noexcept {
  const Folding folding = folding_of(rows, columns);
  return kHeadCount + folding.columns + folding.rows + folding.loose;
}

void take_sums(const SecondMoments& moments, double weight, std::span<MomentSum> sums) {
  const auto narrowed = [](double each) { return float_to_bfloat16(static_cast<float>(each)); };
  const std::vector<double> marginals = marginals_of(moments);
  std::ranges::fill(sums, 0);
  if (!(weight > 0) || !are_sound(marginals)) return;
  sums[kWeight] = narrowed(weight);
  if (const double total = std::reduce(marginals.begin(), marginals.end()); total > 0) {
    sums[kHasValues] = narrowed(1);
    sums[kLogarithm] = narrowed(std::log2(total / weight));
  }
  std::ranges::transform(marginals, sums.begin() + kHeadCount, narrowed);
}

void fit_to_sums(const SecondMoments& moments, std::span<const MomentSum> own, std::span<const MomentSum> all,
                 int ranks) {
  if (std::ranges::equal(own, all)) return;
  const std::vector<double> mine = widened(own), theirs = widened(all);
  if (!(mine[kWeight] > 0 && theirs[kWeight] > 0 && theirs[kHasValues] > 0)) return;
  const double mean = std::reduce(theirs.begin() + kHeadCount, theirs.end()) / theirs[kWeight];
  if (!(mean <= kMostSkew * std::exp2(theirs[kLogarithm] / theirs[kHasValues]))) return;
  const std::vector<double> now = marginals_of(moments);
  if (!are_sound(now)) return;

  std::vector<double> target(now.size());
  for (std::size_t k = 0; k < now.size(); ++k) {
    const double then = mine[kHeadCount + k];
    const double pooled = std::max(theirs[kHeadCount + k] * mine[kWeight] / theirs[kWeight], then / ranks);
    // What has come since then stays. What has faded since then has faded from the pooled sum, too.
    target[k] = now[k] >= then ? pooled + (now[k] - then) : pooled * now[k] / then;
  }
  const Folding folding = folding_of(moments.rows, moments.columns);
  const std::size_t sides = folding.columns + folding.rows;
  scale_matrix(moments, matrix_of(folding), std::span(now).first(sides), std::span(target).first(sides), 1.0 / ranks);
  const std::span<const double> loose = std::span(target).subspan(sides);
  for_each_row(moments, loose_row_of(folding), Access::write, [&](DType type, void* row, std::size_t) {
    kernels::scale_row(type, row,
                       {.factors = loose, .scale = 0, .fillings = loose, .filling_scale = 1});  // row ← loose
  });
}

bool are_moments_due(const GossipChoice& schedule, std::uint64_t steps) noexcept {
  // The moments are means over the steps so far, or over the last thousand. So they change ever more slowly.
  const auto epoch_of = [](std::uint64_t step) {
    const std::uint64_t gap = std::clamp<std::uint64_t>(std::bit_floor(step) / 8, 1, 64);
    return step - step % gap;
  };
  if (steps > schedule.every_from) {
    // Under late= the link is free once the last exchange has ended.
    if (steps <= schedule.every_from + schedule.late) return false;
    steps -= schedule.late;
    if ((steps - schedule.every_from) % schedule.every != 0) return false;
  }
  const std::uint64_t gap = steps > schedule.every_from ? schedule.every : 1;
  return steps > 0 && epoch_of(steps) != epoch_of(steps - gap);
}

}  // namespace gossamer
