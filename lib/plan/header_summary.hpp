#pragma once

#include <array>
#include <cstdint>

#include "lib/collectives/call_header.hpp"
#include "lib/state/tensor_state.hpp"

namespace gossamer {

/// What a rank says about an Average, beside its header.
struct AverageNote {
  enum class Mistake : std::uint8_t { none, listed_twice, unusable_data };

  double weight = 0;
  std::uint32_t culprit = 0;  ///< The mistake concerns the tensor with this Tag::id_of().
  Mistake mistake = Mistake::none;
  bool needs_headers = false;  ///< Only the tensors' own headers can tell whether the rank's values are finite.
  bool has_loaded = false;     ///< A tensor has a loaded state that only an all-reduce by its own plan applies.
  std::uint8_t padding = 0;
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
  std::uint32_t measuring = 0;
  double total_weight = 0;
  double weight = 0;  ///< This is the weight of one of the ranks.
  /// The headers differ only in the rank, and report neither a refusal, nor NaN, nor a residual of another rank.
  std::uint8_t is_plain = 1;
  std::uint8_t are_weights_alike = 1;
  std::uint8_t needs_headers = 0;  ///< This field and the next say whether any rank's note has the flag.
  std::uint8_t has_loaded = 0;
  std::array<std::uint8_t, 4> padding{};
};

}  // namespace gossamer
