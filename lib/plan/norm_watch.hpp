#pragma once

#include <optional>
#include <string_view>

#include "lib/collectives/call_header.hpp"
#include "lib/plan/magnitude.hpp"
#include "lib/team/team.hpp"

namespace gossamer {

/// Notices a rank whose values dwarf those of the other ranks, in the calls on one tensor or on one list of tensors.
///
/// A pass over all values would slow a call down. So the ranks measure a sample, and only in some calls. In the other
/// calls a rank glances at a few values, and measures only if those have blown up. The rank with the large values
/// warns. Under max_norm_ratio= all ranks measure all values in every call, and so all ranks refuse the same calls.
class NormWatch {
 public:
  explicit NormWatch(const Team& team) noexcept : team_(team), measures_all_(team.config.max_norm_ratio.has_value()) {}

  /// Whether all ranks measure in the call with this number. Calls that are `short` are measured less often.
  [[nodiscard]] bool is_due(std::uint64_t call, bool is_short = false) const noexcept {
    return call < kFirstCalls || call % (is_short ? 32 * kInterval : kInterval) == 0 || measures_all_;
  }
  /// Returns what this rank tells the other ranks of its values in the call with this number.
  [[nodiscard]] Magnitude measure(DType type, Bytes values, std::uint64_t call, bool is_due) const noexcept;
  /// For the driving thread. Warns if this rank's values are too large. Returns the error if the call is refused.
  [[nodiscard]] std::optional<Error> judge(const Magnitudes& all, Op op, std::string_view tensor);

 private:
  static constexpr std::uint64_t kFirstCalls = 16;
  static constexpr std::uint64_t kInterval = 17;  // A prime does not fall into step with the program's own periods.

  void watch_own_lead(const Magnitudes& all, std::string_view tensor);
  void warn(double times, std::string_view tensor, std::string_view since) const;

  const Team& team_;
  bool measures_all_;
  Op op_ = Op::sum;
  Magnitude usual_ = 0;  // The second largest magnitude in the recent calls with this op.
  int lead_ = 0;         // Like Observations::lead, for these calls alone.
  int excess_ = 0;       // The sum of the differences in magnitude, over the calls that lead_ counts.
};

}  // namespace gossamer
