#include "compress/sparsification/magnitude_sample.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <functional>

namespace gossamer {
namespace {

/// Moves the keys that may be the n-th largest to the front and returns them. `n` becomes the place among those keys.
/// A histogram takes a tenth of the time of comparisons, whose branches cannot be predicted.
std::span<std::uint32_t> narrow_down(std::span<std::uint32_t> keys, std::size_t& n) noexcept {
  constexpr unsigned kBits = 10;
  std::uint32_t least = kernels::kMaxKey;
  std::uint32_t largest = 0;
  for (const std::uint32_t key : keys) {
    least = std::min(least, key);
    largest = std::max(largest, key);
  }
  const unsigned shift = std::max(static_cast<unsigned>(std::bit_width(largest - least)), kBits) - kBits;
  std::array<std::size_t, std::size_t{1} << kBits> histogram{};
  for (const std::uint32_t key : keys) ++histogram[(largest - key) >> shift];
  std::uint32_t bin = 0;
  for (; histogram[bin] <= n; ++bin) n -= histogram[bin];
  std::size_t found = 0;
  for (std::uint32_t& key : keys) {
    if ((largest - key) >> shift == bin) std::swap(key, keys[found++]);
  }
  return keys.first(found);
}

}  // namespace

std::uint32_t nth_largest(std::span<std::uint32_t> keys, std::size_t n) noexcept {
  constexpr std::size_t kFewKeys = 128;
  if (keys.size() > kFewKeys) keys = narrow_down(keys, n);
  std::nth_element(keys.begin(), keys.begin() + static_cast<std::ptrdiff_t>(n), keys.end(), std::greater<>());
  return keys[n];
}

void MagnitudeSample::take(std::span<const float> values, std::size_t taken, std::span<const float> added) {
  keys_.resize(taken);
  if (taken == 0) return;
  const std::size_t width = values.size() / taken;
  for (std::size_t i = 0; i < taken; ++i) {
    const std::uint64_t scatter = (i * 0x9E3779B97F4A7C15ULL) >> 32;
    const std::size_t at = i * width + ((scatter * width) >> 32);
    keys_[i] = key_of(added.empty() ? values[at] : values[at] + added[at]);
  }
}

std::uint32_t MagnitudeSample::nth_largest(std::size_t n) noexcept {
  return gossamer::nth_largest(keys_, n);
}

std::uint32_t MagnitudeSample::upper_quantile(double share) noexcept {
  if (keys_.empty()) return 0;
  // The j-th largest of m is expected to have j / (m + 1) of all values at or above it.
  const auto count = static_cast<double>(keys_.size());
  const double rank = std::clamp(std::round(share * (count + 1)), 1.0, count);
  return nth_largest(static_cast<std::size_t>(rank) - 1);
}

}  // namespace gossamer
