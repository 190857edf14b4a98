#pragma once

#include <bit>
#include <cstdint>

#include "lib/collectives/call_header.hpp"
#include "lib/plan/magnitude.hpp"
#include "lib/state/tensor_state.hpp"

namespace gossamer {

/// What a rank says about an Average, beside its header. A longer note would slow down all short calls without a
/// tensor.
struct AverageNote {
  enum class Mistake : std::uint32_t { none, listed_twice, overlapping_data, unusable_data };
  /// The reason for which the call fails.
  struct Culprit {
    std::uint32_t id = 0;  ///< This is the Tag::id_of() a tensor.
    Mistake mistake = Mistake::none;
  };

  double weight = 0;
  double loss = 0;  ///< A call that fails has no use for the loss, and has its Culprit here.

  void blame(Culprit culprit) noexcept { loss = std::bit_cast<double>(culprit); }
  [[nodiscard]] Culprit culprit() const noexcept { return std::bit_cast<Culprit>(loss); }
};

/// What the headers, densities and notes of any number of ranks say together.
struct HeaderSummary {
  static HeaderSummary of(const CallHeader& header, const Measured& measured, const AverageNote& note) noexcept;
  /// Floats are added, so ranks that want the same bits must add the same summaries in the same order.
  void add(const HeaderSummary& other) noexcept;
  /// The mean of the ranks' Measured::own, as far as it is measured, and the largest `sum` and `age` of any rank.
  [[nodiscard]] Measured all_measured() const noexcept;

  CallHeader header;  ///< This is the header of one of the ranks.
  Measured measured;  ///< `own` is the sum over the ranks.
  /// So many ranks have measured. On a host with more ranks than other hosts, some ranks have no share to measure.
  std::uint32_t measuring : 27 = 0;
  /// The ranks make the same call, and report neither a refusal, nor NaN, nor a residual of another rank.
  std::uint32_t is_plain : 1 = 1;
  std::uint32_t are_weights_alike : 1 = 1;
  std::uint32_t needs_headers : 1 = 0;  ///< This field and the next two say whether any rank's header has the flag.
  std::uint32_t has_loaded : 1 = 0;
  std::uint32_t may_overflow : 1 = 0;
  double total_weight = 0;
  double weight = 0;        ///< This is the largest weight of a rank.
  double loss = 0;          ///< This is the weighted mean.
  Magnitudes magnitudes{};  ///< In a mean, each rank is discounted by its weight's ratio to the largest weight.
};
static_assert(sizeof(HeaderSummary) == 64, "docs/contributing/algorithms.md gives this size");

}  // namespace gossamer
