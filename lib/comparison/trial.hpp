#pragma once

#include <string_view>
#include <vector>

#include "lib/comparison/gradient_sample.hpp"
#include "lib/comparison/thread_ring.hpp"

namespace gossamer {

/// The calls of one codec on one ring, and how far their results are from the exact means. All sums are estimates for
/// the whole model; see GradientSample. Errors are relative, in the L2 norm.
class Trial {
 public:
  enum class Input {
    gradients,  ///< The ranks take the sample's gradients in turn.
    noise       ///< Each rank has normal values of its own. They only show whether a codec's bytes depend on the data.
  };

  /// The sample must outlive this object.
  Trial(const GradientSample& sample, std::string_view codec, int ranks, Input input = Input::gradients);

  /// Makes a call that counts only for the bytes.
  void send();
  /// Makes a call, and compares its result with the exact mean.
  void measure();

  /// These tiles go through the codec.
  [[nodiscard]] const std::vector<const GradientSample::Tile*>& tiles() const noexcept { return sent_; }
  /// What a rank sends for one of these tiles in a call, on average.
  [[nodiscard]] double bytes(std::size_t tile) const noexcept {
    return ring_.bytes_sent(tile) / static_cast<double>(calls_);
  }
  [[nodiscard]] double error() const noexcept;
  /// The error of the sum of all calls.
  [[nodiscard]] double lasting_error() const noexcept;
  /// After each measured call: the norm of a rank's residual, over that of a gradient.
  [[nodiscard]] const std::vector<double>& residuals() const noexcept { return residuals_; }

 private:
  /// The sums over all calls, for one tile.
  struct Sums {
    std::vector<float> exact;
    std::vector<float> missed;
  };

  [[nodiscard]] std::span<const float> gradient(const GradientSample::Tile& tile, std::size_t rank) const noexcept;
  void average();
  void compare(const GradientSample::Tile& tile, Bytes result, Sums& sums);

  const GradientSample& sample_;
  std::size_t ranks_;
  std::vector<float> noise_;
  std::vector<const GradientSample::Tile*> sent_;
  ThreadRing ring_;
  std::size_t calls_ = 0;
  std::vector<Sums> sums_;  // Each tile of the sample has an entry.
  double missed_squares_ = 0;
  double exact_squares_ = 0;
  double gradient_squares_ = 0;  // of rank 0, in all calls
  std::vector<double> residuals_;
};

}  // namespace gossamer
