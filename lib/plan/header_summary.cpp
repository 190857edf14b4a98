#include "lib/plan/header_summary.hpp"

#include <algorithm>

namespace gossamer {
namespace {

/// The mean of equal losses is that loss, and weights of any size give the same mean. `b` has a weight.
double mean_loss(const HeaderSummary& a, const HeaderSummary& b) noexcept {
  if (a.total_weight == 0 || a.loss == b.loss) return b.loss;
  const double total = a.total_weight + b.total_weight;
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
  if (other.total_weight > 0) loss = mean_loss(*this, other);
  total_weight += other.total_weight;
  are_weights_alike = are_weights_alike != 0 && other.are_weights_alike != 0 && weight == other.weight;
  needs_headers |= other.needs_headers;
  has_loaded |= other.has_loaded;
  magnitudes.add(other.magnitudes);
}

Measured HeaderSummary::all_measured() const noexcept {
  Measured all = measured;
  if (measuring > 0) all.own /= static_cast<float>(measuring);
  return all;
}

}  // namespace gossamer
