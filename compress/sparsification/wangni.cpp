#include <limits>

#include "compress/codec.hpp"
#include "compress/sparsification/proportional.hpp"
#include "compress/sparsification/sparse_codec.hpp"

namespace gossamer {
namespace {

constexpr int kRescalings = 2;  // passes in which the threshold t falls

/// Wangni et al., "Gradient sparsification for communication-efficient distributed optimization", NeurIPS 2018: x is
/// kept with probability p = min(1, |x| / t) and sent as x / p, which is ±t or x. The probabilities sum to the budget.
/// t falls in two passes, since values whose p is already 1 leave some of the budget to the others.
class ProportionalSelection final : public Selection {
 public:
  explicit ProportionalSelection(double ratio) noexcept : Selection(ratio) {}

  [[nodiscard]] bool surveys() const noexcept override { return true; }
  void survey(Chunk values, const StepContext& context) override {
    own_ = context.own;
    const double budget = std::max(1.0, share() * static_cast<double>(values.count));
    float bound = std::numeric_limits<float>::infinity();
    for (int pass = 0; pass <= kRescalings; ++pass) {
      const kernels::Split split = kernels::split_at(values.floats(), bound);
      const double left = budget - static_cast<double>(split.reaching);
      if (!(left > 0) || !(split.sum > 0)) break;
      const double lower = std::min(split.sum / left, static_cast<double>(std::numeric_limits<float>::max()));
      if (lower >= static_cast<double>(bound)) break;
      bound = static_cast<float>(lower);
    }
    threshold_ = std::isinf(bound) ? 0 : bound;
  }
  void pick(Chunk chunk, SparseVector& out) override { append_proportional(chunk, threshold_, own_, out); }

 private:
  float threshold_ = 0;  ///< t: from this magnitude on, values are kept for certain; 0 if all are zero
  RandomStream own_;
};

constexpr Key kWangniKeys[] = {
    {"ratio", "0.01", "expected share of the elements that is kept, in (0, 1]"},
    {"values", "fp32", "how values are written: fp32, fp16 or bf16. Under merge=union sums travel as fp32"},
    kIndicesKey,
    {"merge", "union", "what a partial sum keeps. union: all that any rank has chosen. reselect: a new random choice"},
};

std::unique_ptr<TensorCodec> make_wangni(const Options& options, const Shape&) {
  const auto values = static_cast<ValueCoder>(options.choice("values", {"fp32", "fp16", "bf16"}));
  const double ratio = options.real_above("ratio", 0, 1);
  return make_sparse({.name = "wangni.2",
                      .coders = {values, read_indices(options)},
                      .selection = std::make_unique<ProportionalSelection>(ratio)},
                     read_reselect(options));
}

}  // namespace

CodecEntry wangni_entry() noexcept {
  return {.name = "wangni",
          .summary = "values kept at random in proportion to their magnitude, and enlarged to be right on average",
          .error_feedback = false,
          .error = 9,  // at a share of 1 %: sqrt(2 / (pi 0.01))
          .keys = kWangniKeys,
          .alternatives = kMergeAlternatives,
          .make = make_wangni};
}

}  // namespace gossamer
