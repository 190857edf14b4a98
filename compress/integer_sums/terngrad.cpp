#include <algorithm>
#include <array>
#include <cmath>
#include <limits>

#include "compress/codec.hpp"
#include "compress/integer_sums/integer_sum.hpp"
#include "compress/kernels/float_range.hpp"
#include "compress/kernels/kernels.hpp"
#include "compress/kernels/levels.hpp"

namespace gossamer {
namespace {

/// TernGrad (Wen et al., "TernGrad: ternary gradients to reduce communication in distributed deep learning", NeurIPS
/// 2017) with scaler sharing. The codes of a single rank are sent as base-3 digits.
class TernGrad final : public SharedScaleSum {
 public:
  TernGrad(double clip, std::size_t count)
      : SharedScaleSum("terngrad.3", {"terngrad", {2, 1, 1}, 0, 0, integer::Form::base3, false}, count), clip_(clip) {}

  [[nodiscard]] bool wants_centred() const noexcept override { return true; }
  [[nodiscard]] std::optional<cuda::Rounding> rounding() const noexcept override {
    const float limit = limit_of(maximum_at(0));
    return cuda::Rounding{cuda::Rounding::Kind::stochastic, -limit, limit, 1, 1};
  }

 private:
  float magnitude(std::span<const float> values) override {
    return magnitude_of(kernels::moments(values, values[0]), values.size());
  }
  /// The largest value after clipping.
  float magnitude_of(const kernels::Moments& moments, std::size_t values) override {
    const auto count = static_cast<double>(values);
    const double mean = moments.sum / count;
    const double sigma = std::sqrt(std::max(0.0, moments.sum_of_squares / count - mean * mean));
    // Equal values have a standard deviation of 0. Clipped to 0 they would never be sent, so they are not clipped.
    const float bound = bounded(clip_ * sigma);
    bound_ = bound > 0.0F ? bound : std::numeric_limits<float>::infinity();
    return std::min(moments.max_abs, bound_);
  }

  [[nodiscard]] float unit_of(std::uint64_t offset, std::size_t) const override { return maximum_at(offset); }

  void quantise(const Block& block, std::uint8_t* digits) const override {
    const float limit = limit_of(block.unit);
    kernels::quantise_stochastic(rounding_of(block), {int8_steps(block.unit), -limit, limit, 1}, digits);
  }
  /// Where this rank clips, in units: perhaps below 1, since the unit is the largest clipped value of all ranks.
  [[nodiscard]] float limit_of(float unit) const noexcept {
    const Int8Scale steps = int8_steps(unit);
    return bound_ < unit ? bound_ * steps.lift * steps.inverse : 1.0F;
  }

  double clip_;
  float bound_ = std::numeric_limits<float>::infinity();
};

constexpr std::array kTerngradKeys = {
    Key{"clip", "2.5", "values are clipped to this many standard deviations, 0 to 1000; 0 clips nothing"},
};

}  // namespace

CodecEntry terngrad_entry() noexcept {
  return {.name = "terngrad",
          .summary = "-1, 0 or 1 times one scale that all ranks share; sums are exact integers",
          .error_feedback = false,
          .error = 2.5,  // variance |x|(max - |x|) < 6 x^2
          .keys = kTerngradKeys,
          .make = [](const Options& options, const Shape& shape) -> std::unique_ptr<TensorCodec> {
            return std::make_unique<TernGrad>(options.real("clip", 0.0, 1000.0), shape.count());
          }};
}

}  // namespace gossamer
