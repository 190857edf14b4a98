#pragma once

#include <algorithm>
#include <cstdint>

#include "base/bytes.hpp"
#include "base/dtype.hpp"

namespace gossamer {

/// The maximum norm of a rank's values, on a logarithmic scale of ten bits: the exponent of a float32, and the first
/// two bits of its mantissa. 0 says nothing: the rank has not measured, or has found only zeros, or NaN or Inf.
using Magnitude = std::uint16_t;
inline constexpr int kMagnitudeBits = 10;
inline constexpr int kMagnitudesPerOctave = 4;

/// The smallest norm with this magnitude. The largest is less than a quarter more.
[[nodiscard]] double norm_of(Magnitude magnitude) noexcept;

/// Evenly spaced elements of an array. Another `turn` has other elements.
struct Sample {
  std::size_t count = SIZE_MAX;  ///< A shorter array is taken whole.
  std::uint64_t turn = 0;

  /// The indices first, first + stride, … below `end`.
  struct Indices {
    std::size_t first;
    std::size_t stride;
    std::size_t end;
  };
  [[nodiscard]] Indices among(std::size_t elements) const noexcept;
  /// The same for the elements' *heads*, in an array of 16-bit words. A head is the upper 16 bits of an element.
  /// Without their signs, heads are ordered like the absolute values, and they have all bits of a Magnitude.
  [[nodiscard]] Indices heads_in(DType type, std::size_t bytes) const noexcept;
};
[[nodiscard]] Magnitude magnitude_of(DType type, Bytes values, Sample sample) noexcept;
/// `head` has no sign.
[[nodiscard]] Magnitude magnitude_of_head(DType type, std::uint16_t head) noexcept;
/// The mean of the squares, from a sample of at most a few thousand elements.
[[nodiscard]] double mean_square_of(DType type, Bytes values) noexcept;

/// What the magnitudes of any number of ranks say together. The order in which ranks are added does not matter.
struct Magnitudes {
  static Magnitudes of(int rank, Magnitude own) noexcept {
    return {static_cast<std::uint32_t>(own) << kRankBits | static_cast<std::uint32_t>(rank), own & kMost, 0,
            own & kMost};
  }
  void add(const Magnitudes& other) noexcept {
    if (other.smallest == 0) return;
    second = std::max<std::uint32_t>({second, other.second, std::min<std::uint32_t>(first, other.first)}) & kMost;
    first = std::max<std::uint32_t>(first, other.first) & kMost;
    smallest =
        (smallest == 0 ? std::uint32_t{other.smallest} : std::min<std::uint32_t>(smallest, other.smallest)) & kMost;
    leader = std::max(leader, other.leader);
  }
  /// Lowers largest(), for ranks that weigh less in a mean than other ranks. The ranks' own magnitudes stay, since
  /// light ranks with usual values must not make the values of a heavy rank seem large.
  void discount(int steps) noexcept {
    if (smallest != 0) leader -= static_cast<std::uint32_t>(std::min(steps, largest() - 1)) << kRankBits;
  }
  /// The same ranks, none of which exceeds largest().
  [[nodiscard]] Magnitudes capped() const noexcept {
    const auto cap = [this](std::uint32_t magnitude) { return std::min<std::uint32_t>(magnitude, largest()); };
    return {leader, cap(first) & kMost, cap(second) & kMost, cap(smallest) & kMost};
  }
  [[nodiscard]] Magnitude largest() const noexcept { return static_cast<Magnitude>(leader >> kRankBits); }
  [[nodiscard]] int rank_of_largest() const noexcept { return static_cast<int>(leader & ((1U << kRankBits) - 1)); }

  static constexpr int kRankBits = 32 - kMagnitudeBits;
  static constexpr std::uint32_t kMost = (1U << kMagnitudeBits) - 1;
  std::uint32_t leader = 0;  ///< The largest magnitude after discount(), followed by its rank.
  // The next three magnitudes have no discount.
  std::uint32_t first : kMagnitudeBits = 0;
  std::uint32_t second : kMagnitudeBits = 0;
  std::uint32_t smallest : 32 - 2 * kMagnitudeBits = 0;  ///< of those that are not 0; its width leaves no padding
};

}  // namespace gossamer
