#include "compress/codec.hpp"
#include "compress/sparsification/sparse_codec.hpp"

namespace gossamer {
namespace {

/// A guess: the share that is kept depends on the data.
constexpr double kThresholdTypicalShare = 0.01;

/// |x| > v, in the units of the caller's input.
class ThresholdSelection final : public Selection {
 public:
  explicit ThresholdSelection(double threshold) noexcept : Selection(kThresholdTypicalShare), threshold_(threshold) {}

  [[nodiscard]] bool surveys() const noexcept override { return false; }
  void survey(Chunk, const StepContext& context) override {
    bound_ = key_of(static_cast<float>(threshold_ * static_cast<double>(context.input_scale)));
  }
  void pick(Chunk chunk, SparseVector& out) override { pick_above(chunk.floats(), bound_, 0, out); }

 private:
  double threshold_;
  std::uint32_t bound_ = 0;
};

constexpr Key kThresholdKeys[] = {
    {"v", "0.01", "values of larger magnitude are kept, in the units of the input; 0 to 1e38, 0 keeps all but zeros"},
    kValuesKey,
    kIndicesKey,
    merge_key("union"),
};

/// Without merge=reselect, which sends no less: few sums of values beyond the threshold lie below it.
constexpr Alternative kThresholdAlternatives[] = {kMergeAlternatives[0]};

std::unique_ptr<TensorCodec> make_threshold(const Options& options, const Shape&) {
  return make_sparse({.name = "threshold.1",
                      .coders = {read_values(options), read_indices(options)},
                      .selection = std::make_unique<ThresholdSelection>(options.real("v", 0, 1e38))},
                     read_reselect(options));
}

}  // namespace

CodecEntry threshold_entry() noexcept {
  return {
      .name = "threshold",
      .summary = "the values beyond a fixed magnitude, with their positions. The residual stays below that magnitude",
      .error_feedback = true,
      .error = 1,
      .keys = kThresholdKeys,
      .alternatives = kThresholdAlternatives,
      .make = make_threshold};
}

}  // namespace gossamer
