#include "base/error.hpp"
#include "compress/codec.hpp"
#include "compress/kernels/float_range.hpp"
#include "compress/sparsification/sparse_codec.hpp"
#include "compress/sparsification/variance_kernels.hpp"

namespace gossamer {
namespace {

constexpr double kVarianceTypicalShare = 0.01;  // a guess: it depends on the data

struct VarianceRule {
  double alpha = 1;
  float zeta = 0;
};

/// Selects the values r with r² > alpha · v. Where a value is kept, v becomes 0, -0 to be exact: its sign marks the
/// choice until the next second moments are added to v. Elsewhere v decays by zeta.
class VarianceSelection final : public Selection {
 public:
  VarianceSelection(const VarianceRule& rule, std::size_t count)
      : Selection(kVarianceTypicalShare), rule_(rule), moments_(count) {}

  [[nodiscard]] std::span<float> moments() noexcept { return moments_; }
  [[nodiscard]] bool surveys() const noexcept override { return true; }
  void survey(Chunk values, const StepContext& context) override {
    const auto scale = static_cast<double>(context.input_scale);
    const double weight = rule_.alpha * scale * scale;
    kernels::mark_outgrown(values.floats(), weight, rule_.zeta, moments_);
  }
  void pick(Chunk chunk, SparseVector& out) override {
    const float* marks = moments_.data() + chunk.offset;
    append_picked(chunk.floats(), out, [&](std::span<const float> block, std::size_t at, const auto& entries) {
      return kernels::pick_marked(block, marks + at, static_cast<std::uint32_t>(at), entries);
    });
  }
  void reset() override { std::fill(moments_.begin(), moments_.end(), 0.0F); }

 private:
  VarianceRule rule_;
  std::vector<float> moments_;  ///< v
};

/// Tsuzuku, Imachi & Akiba, "Variance-based gradient compression for efficient distributed deep learning", ICLR 2018
/// workshop. r, the gradients not sent yet, is the residual.
class Variance final : public SparseUnion, public TakesSecondMoments {
 public:
  Variance(SparseMethod method, std::span<float> moments) : SparseUnion(std::move(method)), moments_(moments) {}

  [[nodiscard]] std::span<float> state() noexcept override { return moments_; }
  void reset() override {
    SparseUnion::reset();
    given_ = false;
  }
  void second_moments(std::span<const float> moments) override {
    if (moments.size() != moments_.size()) {
      fail(Status::argument, moments.size(), " second moments for a tensor of ", moments_.size(), " elements");
    }
    for (const float moment : moments) {
      if (!(moment >= 0) || !std::isfinite(moment)) {
        fail(Status::argument, "a second moment is ", moment, "; they are finite and not negative");
      }
    }
    for (std::size_t i = 0; i < moments.size(); ++i) {
      moments_[i] = bounded(static_cast<double>(moments_[i]) + static_cast<double>(moments[i]));
    }
    given_ = true;
  }
  /// Without second moments, the rank's gradient counts as one sample.
  void condition(Chunk gradient, const StepContext&) override {
    if (!given_) kernels::add_squares(gradient.floats(), moments_);
    given_ = false;
  }

 private:
  std::span<float> moments_;  ///< memory of the VarianceSelection
  bool given_ = false;        ///< second_moments() has been called for the next all-reduce
};

constexpr Key kVarianceKeys[] = {
    {"alpha", "1", "a value is sent once its square exceeds this many times its variance, 0 to 1000000"},
    {"zeta", "0.999", "the variance of unsent values decays by this factor in each call, 0 to 1"},
    kValuesKey,
    kIndicesKey,
};

std::unique_ptr<TensorCodec> make_variance(const Options& options, const Shape& shape) {
  const VarianceRule rule{options.real("alpha", 0, 1e6), static_cast<float>(options.real("zeta", 0, 1))};
  auto selection = std::make_unique<VarianceSelection>(rule, shape.count());
  const std::span<float> moments = selection->moments();
  SparseMethod method{
      .name = "variance.1", .coders = {read_values(options), read_indices(options)}, .selection = std::move(selection)};
  return std::make_unique<Variance>(std::move(method), moments);
}

}  // namespace

CodecEntry variance_entry() noexcept {
  return {.name = "variance",
          .summary = "accumulated gradients that are large relative to their variance, with their positions",
          .error_feedback = true,
          .for_each_rank = true,
          .error = 1,
          .keys = kVarianceKeys,
          .make = make_variance};
}

}  // namespace gossamer
