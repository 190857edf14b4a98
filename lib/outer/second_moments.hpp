#pragma once

#include <cstdint>
#include <span>

#include "base/dtype.hpp"
#include "lib/gossip/gossip_choice.hpp"

namespace gossamer {

/// Adam's second moments of one array of weights. Ranks that each divide by their own moments vote instead of adding
/// their gradients. So they add up the sums of the rows and columns, and each rank scales its moments to the result.
/// docs/reference/methods/outer_steps.md has the formulas.
struct SecondMoments {
  DType dtype = DType::float32;
  std::size_t rows = 0;
  std::size_t columns = 0;
  void* values = nullptr;
};

/// A number of the type bfloat16.
using MomentSum = std::uint16_t;

[[nodiscard]] std::size_t count_of_sums(std::size_t rows, std::size_t columns) noexcept;

/// `weight` is Adam's bias correction, 1 - β₂ᵗ. If a moment is not finite, all sums are 0, as are those of a rank
/// without moments. Such a rank does not count.
void take_sums(const SecondMoments& moments, double weight, std::span<MomentSum> sums);

/// `own` is what take_sums() has given, and `all` is the sum or the mean of that over the ranks. The moments may have
/// changed since then.
void fit_to_sums(const SecondMoments& moments, std::span<const MomentSum> own, std::span<const MomentSum> all,
                 int ranks);

/// Whether the ranks share their moments after so many calls of goss_mix. The last of these calls is due then.
[[nodiscard]] bool are_moments_due(const GossipChoice& schedule, std::uint64_t steps) noexcept;

}  // namespace gossamer
