#include "lib/plan/header_summary.hpp"

#include <algorithm>
#include <cfloat>
#include <cmath>

namespace gossamer {
namespace {

/// A sum that is too large becomes Inf without an overflow, since programs may trap floating-point exceptions.
double sum_of_weights(double a, double b) noexcept {
  return a / 2 + b / 2 > DBL_MAX / 2 ? HUGE_VAL : a + b;
}

/// The logarithm of a weight, in the steps of a Magnitude.
int level_of_weight(double weight) noexcept {
  constexpr int kDropped = DBL_MANT_DIG - std::bit_width(unsigned{kMagnitudesPerOctave});
  return static_cast<int>(std::bit_cast<std::uint64_t>(std::abs(weight)) >> kDropped);
}

/// The mean of equal losses is that loss, and weights of any size give the same mean. `b` has a weight.
double mean_loss(const HeaderSummary& a, const HeaderSummary& b, double total) noexcept {
  if (a.total_weight == 0 || a.loss == b.loss) return b.loss;
  // A fused multiply-add rounds only one of the products, so all ranks must add in one order.
  const HeaderSummary& low = a.loss < b.loss ? a : b;
  const HeaderSummary& high = a.loss < b.loss ? b : a;
  return low.total_weight / total * low.loss + high.total_weight / total * high.loss;
}

}  // namespace

HeaderSummary HeaderSummary::of(const CallHeader& header, const Measured& measured, const AverageNote& note) noexcept {
  const double weight = header.refusal == 0 ? note.weight : 0;
  return {.header = header,
          .measured = measured,
          .measuring = measured.own > 0 ? 1U : 0U,
          .is_plain = header.refusal == 0 && header.is_finite && !header.has_other_owner,
          .needs_headers = header.needs_headers,
          .has_loaded = header.has_loaded,
          .may_overflow = header.may_overflow,
          .total_weight = weight,
          .weight = weight,
          .loss = note.loss};
}

void HeaderSummary::add(const HeaderSummary& other) noexcept {
  const bool is_same =
      is_same_but_rank(std::as_bytes(std::span(&header, 1)), std::as_bytes(std::span(&other.header, 1))) ||
      is_same_average(header, other.header);
  is_plain = is_plain != 0 && other.is_plain != 0 && is_same;
  measured.own += other.measured.own;
  measured.sum = std::max(measured.sum, other.measured.sum);
  measured.age = std::max(measured.age, other.measured.age);
  measuring += other.measuring;
  if (other.total_weight > 0) {
    const double total = sum_of_weights(total_weight, other.total_weight);
    if (std::isfinite(total)) loss = mean_loss(*this, other, total);
    total_weight = total;
  }
  are_weights_alike = are_weights_alike != 0 && other.are_weights_alike != 0 && weight == other.weight;
  needs_headers |= other.needs_headers;
  has_loaded |= other.has_loaded;
  may_overflow |= other.may_overflow;
  Magnitudes theirs = other.magnitudes;
  if (weight != other.weight) {
    const int lead = header.of_sums ? 0 : level_of_weight(weight) - level_of_weight(other.weight);
    (lead > 0 ? theirs : magnitudes).discount(std::abs(lead));
    weight = std::max(weight, other.weight);
  }
  magnitudes.add(theirs);
}

Measured HeaderSummary::all_measured() const noexcept {
  Measured all = measured;
  if (measuring > 0) all.own /= static_cast<float>(measuring);
  return all;
}

}  // namespace gossamer
