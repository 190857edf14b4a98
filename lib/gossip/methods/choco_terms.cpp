#include "lib/gossip/methods/choco_terms.hpp"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstdint>
#include <limits>

// Floats that are read in the wrong order may be a NaN, which traps. So the bits of each number are tested first.
namespace gossamer {
namespace {

enum class WeightIs { first, last };
using Terms = std::span<const SavedChocoTerm>;

std::uint64_t weight_bits(const SavedChocoTerm& term, WeightIs place) noexcept {
  const bool is_first = place == WeightIs::first;
  return SavedValue<std::uint64_t>(is_first ? term.weight() : term.floats.last(SavedChocoTerm::kWeightFloats)).get();
}

bool has_edge_weight(Terms terms, WeightIs place) noexcept {
  return std::ranges::any_of(terms, [&](const SavedChocoTerm& term) {
    return term.edge_weight != 0 && weight_bits(term, place) == std::bit_cast<std::uint64_t>(term.edge_weight);
  });
}

/// Whether a term has a plausible weight there, one whose effect on the sum is far above the sum's rounding errors.
/// Two values of an estimate pass too, if the second is between 0.8 and 1.9. So this alone proves nothing.
bool has_any_weight(Terms terms, WeightIs place) noexcept {
  constexpr double kSmallestWeight = 1e-3;
  return std::ranges::any_of(terms, [&](const SavedChocoTerm& term) {
    const std::uint64_t weight = weight_bits(term, place);
    return weight >= std::bit_cast<std::uint64_t>(kSmallestWeight) && weight <= std::bit_cast<std::uint64_t>(1.0);
  });
}

/// How far the terms are from adding up to `sum`, if their weights are in that place.
double distance_from(FunctionRef<double(std::size_t)> sum, Terms terms, WeightIs place) noexcept {
  constexpr std::uint32_t kExponent = 0x7f800000;
  const std::size_t offset = place == WeightIs::first ? SavedChocoTerm::kWeightFloats : 0;
  double distance = 0;
  for (std::size_t i = 0; i < terms.front().estimate().size(); ++i) {
    double rest = sum(i);
    for (const SavedChocoTerm& term : terms) {
      const std::uint64_t weight = weight_bits(term, place);
      const float value = term.floats[offset + i];
      if (weight > std::bit_cast<std::uint64_t>(1.0) || (std::bit_cast<std::uint32_t>(value) & kExponent) == kExponent)
        return std::numeric_limits<double>::infinity();
      rest -= std::bit_cast<double>(weight) * static_cast<double>(value);
    }
    distance += std::abs(rest);
  }
  return distance;
}

/// Which order has the weights, if both fit the sum, as they do if the estimates are zeros or cancel.
bool look_like_weights_last(Terms terms) noexcept {
  if (has_edge_weight(terms, WeightIs::first)) return false;
  if (has_edge_weight(terms, WeightIs::last)) return true;
  return has_any_weight(terms, WeightIs::last) && !has_any_weight(terms, WeightIs::first);
}

/// The sum tells, also if `weights=` has changed or an estimate has the bits of a weight. If all neighbours have
/// failed, both orders may fit. The state then stays as it is, since an estimate without a weight does not count.
bool are_weights_last(Terms terms, FunctionRef<double(std::size_t)> sum) noexcept {
  if (terms.empty()) return false;
  // The usual case needs no pass over the model.
  if (has_edge_weight(terms, WeightIs::first) && !has_any_weight(terms, WeightIs::last)) return false;
  const double first = distance_from(sum, terms, WeightIs::first);
  const double last = distance_from(sum, terms, WeightIs::last);
  // Distances within a factor of 2 may differ by rounding alone.
  if (2 * first < last || 2 * last < first) return last < first;
  return look_like_weights_last(terms);
}

}  // namespace

void put_weights_first(Terms terms, FunctionRef<double(std::size_t)> sum) noexcept {
  if (!are_weights_last(terms, sum)) return;
  for (const SavedChocoTerm& term : terms)
    std::ranges::rotate(term.floats, term.floats.end() - SavedChocoTerm::kWeightFloats);
}

}  // namespace gossamer
