#include "lib/plan/header_summary.hpp"

#include <algorithm>

namespace gossamer {

HeaderSummary HeaderSummary::of(const CallHeader& header, const Measured& measured, const AverageNote& note) noexcept {
  const double weight = header.refusal == 0 ? note.weight : 0;
  return {.header = header,
          .measured = measured,
          .measuring = measured.own > 0 ? 1U : 0U,
          .total_weight = weight,
          .weight = weight,
          .is_plain = header.refusal == 0 && header.is_finite && !header.has_other_owner,
          .needs_headers = note.needs_headers,
          .has_loaded = note.has_loaded};
}

void HeaderSummary::add(const HeaderSummary& other) noexcept {
  const bool is_same =
      is_same_but_rank(std::as_bytes(std::span(&header, 1)), std::as_bytes(std::span(&other.header, 1)));
  is_plain = is_plain != 0 && other.is_plain != 0 && is_same;
  measured.own += other.measured.own;
  measured.sum = std::max(measured.sum, other.measured.sum);
  measured.age = std::max(measured.age, other.measured.age);
  measuring += other.measuring;
  total_weight += other.total_weight;
  are_weights_alike = are_weights_alike != 0 && other.are_weights_alike != 0 && weight == other.weight;
  needs_headers |= other.needs_headers;
  has_loaded |= other.has_loaded;
}

Measured HeaderSummary::all_measured() const noexcept {
  Measured all = measured;
  if (measuring > 0) all.own /= static_cast<float>(measuring);
  return all;
}

}  // namespace gossamer
