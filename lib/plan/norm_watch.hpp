#pragma once

#include <functional>
#include <optional>
#include <string_view>

#include "lib/collectives/call_header.hpp"
#include "lib/plan/magnitude.hpp"
#include "lib/team/team.hpp"

namespace gossamer {

/// Notices a rank whose values dwarf those of the other ranks, in the calls on one tensor or on one list of tensors.
///
/// A pass over all values would slow a call down. So the ranks mostly measure a sample, and only in some calls. In the
/// other calls a rank glances at a few values, and measures only if those have blown up. The rank with the large values
/// warns. Under max_norm_ratio= all ranks measure all values in every call, and so all ranks refuse the same calls.
class NormWatch {
 public:
  /// How closely the ranks look at their values in a call. All ranks must do the same, or they would seem to differ.
  enum class Look { glance, sample, whole };

  explicit NormWatch(const Team& team) noexcept : team_(team), measures_all_(team.config.max_norm_ratio.has_value()) {}

  /// For the call with this number. Calls that are `short` are measured less often.
  [[nodiscard]] Look look_in(std::uint64_t call, bool is_short = false) const noexcept {
    if (measures_all_) return Look::whole;
    if (call >= kFirstCalls && (call % kInterval != 0 || (is_short && call % (32 * kInterval) != 0)))
      return Look::glance;
    return call % (4 * kInterval) == 0 ? Look::whole : Look::sample;
  }
  /// Returns what this rank tells the other ranks of its values, which have so many `bytes`. `of_sample(Sample)`
  /// returns the magnitude of some of the values.
  template <typename OfSample>
  [[nodiscard]] Magnitude measure(Look look, std::uint64_t call, std::size_t bytes, const OfSample& of_sample) const {
    const std::size_t share = bytes / 8192;
    if (look == Look::sample) return of_sample({std::clamp<std::size_t>(share, 32, 256), call});
    const bool takes_all =
        look == Look::whole ||
        (usual_ != 0 && of_sample({std::clamp<std::size_t>(share, 4, 64), call}) >= usual_ + kGrowth);
    return takes_all ? of_sample({}) : Magnitude{0};
  }
  /// For the driving thread. Warns if this rank's values are too large. Returns the error if the call is refused.
  [[nodiscard]] std::optional<Error> judge(const Magnitudes& all, Op op, std::string_view tensor);

  /// Comes before each outer step. `of_model` returns the magnitude of the common model, alike on all ranks.
  void expect_deltas(std::function<Magnitude()> of_model) {
    of_model_ = std::move(of_model);
    blown_up_.reset();
  }
  /// The rank for whose delta that outer step has been refused.
  [[nodiscard]] std::optional<int> blown_up() const noexcept { return blown_up_; }

 private:
  static constexpr std::uint64_t kFirstCalls = 16;
  static constexpr std::uint64_t kInterval = 17;  // A prime does not fall into step with the program's own periods.
  // A single call alarms only by a factor of a million: one batch can make a gradient a thousand times as large.
  static constexpr int kBlowUp = 20 * kMagnitudesPerOctave;
  // A rank measures long before that. So when all ranks grow together, they learn it of each other.
  static constexpr int kGrowth = kBlowUp / 2;

  [[nodiscard]] std::optional<Error> judge_deltas(const Magnitudes& all, Magnitude others, std::string_view tensor);
  void watch_own_lead(const Magnitudes& all, std::string_view tensor);
  void warn(double times, std::string_view tensor, std::string_view since) const;

  const Team& team_;
  bool measures_all_;
  Op op_ = Op::sum;
  Magnitude usual_ = 0;          // The second largest magnitude in the recent calls with this op.
  Magnitude usual_largest_ = 0;  // The largest magnitude in the recent outer steps.
  Magnitude last_dropped_ = 0;
  int drops_ = 0;    // So many ranks have been left out of the present outer step.
  int strikes_ = 0;  // An outer step that leaves a rank out adds two, and any other takes one away.
  std::function<Magnitude()> of_model_;
  std::optional<int> blown_up_;
  int lead_ = 0;    // Like Observations::lead, for these calls alone.
  int excess_ = 0;  // The sum of the differences in magnitude, over the calls that lead_ counts.
};

}  // namespace gossamer
