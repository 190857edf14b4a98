#pragma once

#include <array>
#include <bitset>

#include "lib/gossip/asynchronous/trailing_steps.hpp"

namespace gossamer {

/// A rank's control variate, as in ProxSkip (Mishchenko, Malinovsky, Stich, Richtárik, ICML 2022). Each step adds it to
/// the model, in proportion to the learning rate, and it comes to cancel the pull of this rank's own data. So the ranks
/// do not forget the data of a rank that stalls.
///
/// Two partners change their corrections by opposite amounts, so those of all ranks add up to about zero. Any bound
/// that a rank sets alone would spoil that sum, and move the optimum.
class DriftCorrection {
 public:
  /// Of the sum of some steps, on the sample of TrailingSteps.
  struct Signs {
    std::bitset<TrailingSteps::kMaxSamples> rising;
    std::bitset<TrailingSteps::kMaxSamples> falling;
  };
  /// What partners tell each other with their models.
  struct Summary {
    std::uint64_t steps = 0;      ///< since the rank's last exchange began
    std::uint64_t exchanges = 0;  ///< that have begun since its last step
    Signs recent;
    Signs earlier;
  };

  explicit DriftCorrection(const Shape& shape);

  /// Between steps. The first rate above 0 allocates the values.
  void set_learning_rate(double rate);
  /// Counts a step with this sample, and returns the share of values() that the step adds.
  double add_step(std::span<const double> sample) noexcept;
  /// Empty as long as the correction is zero.
  [[nodiscard]] Bytes values() const noexcept { return is_used_ ? values_.bytes() : Bytes(); }
  Summary begin_exchange() noexcept;
  /// `move` is what the exchange adds to this rank's model.
  void end_exchange(const Summary& own, const Summary& theirs, Bytes move) noexcept;
  void reset() noexcept;

  [[nodiscard]] std::size_t memory_bytes() const noexcept { return values_.bytes().size(); }

 private:
  void end_stretch() noexcept;

  DType dtype_;
  std::size_t bytes_;
  Buffer values_;  // at the highest rate
  bool is_used_ = false;
  double rate_ = 0;
  double highest_rate_ = 0;  // since the last reset
  std::uint64_t steps_ = 0;
  std::uint64_t steps_at_exchange_ = 0;
  std::uint64_t exchanges_since_step_ = 0;
  std::vector<double> stretch_;     // the sum of the steps' samples in the present stretch of steps
  double shares_in_stretch_ = 0;    // their sum
  std::array<Signs, 3> stretches_;  // The last whole one is the first.
};

}  // namespace gossamer
