#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "base/dtype.hpp"
#include "lib/engine/buffer.hpp"

namespace gossamer {

/// The steps that a rank makes while another rank already waits for the mean of the models.
///
/// On IID data such steps are as good as any. On non-IID data the waiting ranks would have pulled against them, so they
/// make the mean forget those ranks' data. The ranks tell these cases apart by the angle between the trailing steps and
/// the recent steps of the ranks that wait. A sample of the elements is enough for that.
class TrailingSteps {
 public:
  static constexpr std::size_t kMaxSamples = 1024;

  explicit TrailingSteps(const Shape& shape);

  /// Notes the step from `before` to `after`, and overwrites `before`. `awaited` is the number of the mean that a rank
  /// waits for, or 0. Returns the step's sample.
  std::vector<double> add(MutableBytes before, Bytes after, std::uint32_t awaited);
  /// Notes that the last step also adds this share of a DriftCorrection. Undoing the step undoes that, too.
  void add_correction(Bytes correction, double share);

  /// How many numbers a rank gives to share_to_drop().
  [[nodiscard]] static std::size_t count_of_summands(const Shape& shape) noexcept;
  void write_summands(std::span<double> out) const;
  /// From 0 to 1. `sums` are all ranks' summands, added up.
  [[nodiscard]] static double share_to_drop(std::span<const double> sums) noexcept;

  /// What takes the trailing steps back if it is added to the model. Empty if there are none.
  [[nodiscard]] Bytes undo() const noexcept { return trailing_ > 0 ? undo_.bytes() : Bytes(); }
  /// From now on the trailing steps count as ordinary ones.
  void settle() noexcept { trailing_ = 0; }

  [[nodiscard]] std::size_t memory_bytes() const noexcept { return undo_.bytes().size(); }

 private:
  [[nodiscard]] std::vector<double> sample_of(Bytes values) const;

  DType dtype_;
  std::vector<std::size_t> places_;  // of the sample's elements
  std::vector<double> drift_;        // a moving average of the sample's steps that did not trail
  std::vector<double> undone_;       // the sample of what would undo the trailing steps without their corrections
  Buffer undo_;
  std::uint64_t steps_ = 0;  // that did not trail
  std::uint64_t trailing_ = 0;
  std::uint32_t awaited_ = 0;  // by the last step
};

}  // namespace gossamer
