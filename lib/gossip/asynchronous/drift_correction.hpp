#pragma once

#include <bitset>

#include "lib/gossip/asynchronous/trailing_steps.hpp"

namespace gossamer {

/// A rank's control variate, as in ProxSkip (Mishchenko, Malinovsky, Stich, Richtárik, ICML 2022). Each step adds it to
/// the model, and it comes to cancel the pull of this rank's own data. So the ranks do not forget the data of a rank
/// that stalls.
///
/// Two partners change their corrections by opposite amounts, so those of all ranks add up to about zero. They do so
/// only if their steps do not agree. Ranks that merely lag each other keep no correction.
class DriftCorrection {
 public:
  /// What partners tell each other with their models.
  struct Summary {
    std::uint64_t steps = 0;                         ///< since the rank's last exchange began
    std::bitset<TrailingSteps::kMaxSamples> rising;  ///< the signs of TrailingSteps::drift()
    std::bitset<TrailingSteps::kMaxSamples> falling;
  };

  /// `steps` must outlive this object.
  DriftCorrection(const Shape& shape, const TrailingSteps& steps);

  /// Counts a step, and returns the share of values() to add to the model.
  [[nodiscard]] double share_for_step();
  [[nodiscard]] Bytes values() const noexcept { return values_.bytes(); }
  Summary begin_exchange() noexcept;
  /// `move` is what the exchange adds to this rank's model.
  void end_exchange(const Summary& own, const Summary& theirs, Bytes move) noexcept;
  void reset() noexcept;

  [[nodiscard]] std::size_t memory_bytes() const noexcept { return values_.bytes().size(); }

 private:
  [[nodiscard]] double share_beside(std::span<const double> step) const;

  DType dtype_;
  const TrailingSteps& steps_;
  Buffer values_;  // They are zero unless is_used_, whatever the memory has.
  bool is_used_ = false;
  std::uint64_t all_steps_ = 0;
  std::uint64_t steps_at_exchange_ = 0;
};

}  // namespace gossamer
