#include <algorithm>
#include <array>
#include <vector>

#include "base/error.hpp"
#include "compress/low_rank/factor_codec.hpp"
#include "compress/low_rank/matrix_options.hpp"
#include "compress/low_rank/orthonormal.hpp"
#include "compress/low_rank/subspace.hpp"
#include "compress/wire.hpp"

namespace gossamer {
namespace {

struct PowerSgdOptions {
  std::size_t rank;
  std::string_view wire;
  bool warm;
  int iterations;
  bool half;
  int plus;  ///< every so many calls sum the tensor itself; 0: none
};

/// PowerSGD (Vogels, Karimireddy, Jaggi, "PowerSGD: practical low-rank gradient compression for distributed
/// optimization", NeurIPS 2019): subspace iteration, warm-started from the call before.
///
/// The tensor is a matrix M. The ranks sum P = M Q̂, then Q = Mᵀ P̂, where a hat stands for an orthonormal basis of the
/// columns; the result is P̂ Qᵀ. The last sum is kept for the next call, which begins by orthonormalising it. Columns
/// that are zero or have become dependent are replaced by random ones then, so that the codec also recovers from
/// gradients that were zero for a while.
///
/// With `half` calls take turns: one sums only P, and its result is P Q̂ᵀ; the next sums only Q.
///
/// With `plus` (PowerSGD+, arXiv 2509.11254) the first call, and then every `plus`-th, sums the tensor itself and takes
/// Q from that sum, so that no direction stays unseen for ever.
///
/// Q̂ and P̂ are orthonormal, so no intermediate exceeds the sum of the ranks' Frobenius norms: below 3.4e38 nothing
/// overflows (65504 with wire=fp16). A NaN or Inf reaches the result of its own call and nothing after it.
class PowerSgd final : public FactorCodec {
 public:
  PowerSgd(low_rank::Sides sides, const PowerSgdOptions& options)
      : FactorCodec(sides, options.rank),
        options_(options),
        memory_((sides.rows + sides.cols) * options.rank + kMarks),
        q_(std::span(memory_).first(sides.cols * options.rank)),
        marks_(std::span(memory_).subspan(q_.size(), kMarks)),
        p_(std::span(memory_).last(sides.rows * options.rank)) {}

  [[nodiscard]] std::string_view name() const noexcept override { return "powersgd.1"; }
  [[nodiscard]] std::span<float> state() noexcept override {
    if (!options_.warm) return {};
    if (options_.half) return memory_;
    return std::span(memory_).first(q_.size() + (options_.plus > 0 ? kMarks : std::size_t{0}));
  }
  void reset() override { std::fill(memory_.begin(), memory_.end(), 0.0F); }
  /// P and Q, for each iteration.
  [[nodiscard]] std::vector<std::size_t> vectors() const override {
    std::vector<std::size_t> floats;
    for (int i = 0; i < options_.iterations; ++i) floats.insert(floats.end(), {p_.size(), q_.size()});
    return floats;
  }
  [[nodiscard]] int turns() const noexcept override { return options_.half ? 2 : 1; }
  [[nodiscard]] std::string_view wire() const noexcept override { return options_.wire; }
  [[nodiscard]] bool sums_tensors() const noexcept override { return options_.plus > 0; }

  Task run(VectorSums& ranks, Chunk tensor, StepContext context) override;
  [[nodiscard]] Factors sum() const noexcept override { return {p_, q_}; }
  [[nodiscard]] Factors own_part() const noexcept override {
    return p_was_last() ? Factors{own_, q_} : Factors{p_, own_};
  }

 private:
  /// Floats that state() keeps besides the factors. kCountdown: how many calls are left before one sums the tensor
  /// itself: below 1, the next call does. kLast: whether the previous call summed P last (1) or Q (0).
  enum Mark : std::size_t { kCountdown, kLast, kMarks };

  [[nodiscard]] bool p_was_last() const noexcept { return marks_[kLast] != 0; }
  /// `sum`, the number of the sum that follows, selects the random numbers that replace dependent columns.
  void orthonormalise_factor(bool p, const StepContext& context, std::size_t sum) {
    RandomVectors random(context.shared, static_cast<std::uint32_t>(sum));
    orthonormalise(p ? p_ : q_, p ? sides().rows : sides().cols, random);
  }
  void take_subspace(std::span<const float> sum, const StepContext& context);

  PowerSgdOptions options_;
  std::vector<float> memory_;  ///< q_, marks_, p_; zero until the first call
  std::span<float> q_;         ///< rank × cols
  std::span<float> marks_;     ///< by Mark
  std::span<float> p_;         ///< rank × rows
  LeadingSubspace subspace_;   ///< with `plus`
  std::vector<float> own_;     ///< this rank's part of the factor that was summed last
};

Task PowerSgd::run(VectorSums& ranks, Chunk tensor, StepContext context) {
  if (!options_.warm) reset();
  if (options_.plus > 0 && !(marks_[kCountdown] >= 1)) {
    co_await ranks.sum_tensor();
    take_subspace(ranks.result(), context);
    co_return;
  }
  const std::size_t first = options_.half && p_was_last() ? 1 : 0;
  const std::size_t last = options_.half ? first : 2 * static_cast<std::size_t>(options_.iterations) - 1;
  for (std::size_t i = first; i <= last; ++i) {
    const bool sums_p = i % 2 == 0;
    orthonormalise_factor(!sums_p, context, i == first ? 0 : i);
    co_await sum_product(ranks, i, tensor, sums_p ? q_ : p_, !sums_p);
    transpose(ranks.result(), options_.rank, sums_p ? p_ : q_);
  }
  const std::span<const float> own = ranks.own_part();
  own_.resize(own.size());
  transpose(own, options_.rank, own_);
  marks_[kLast] = last % 2 == 0 ? 1 : 0;
  marks_[kCountdown] -= options_.plus > 0 ? 1 : 0;
}

void PowerSgd::take_subspace(std::span<const float> sum, const StepContext& context) {
  RandomVectors random(context.shared, 0);
  subspace_.find({sum.data(), sides().rows, sides().cols, sides().cols}, q_, random);
  marks_[kLast] = 0;
  marks_[kCountdown] = static_cast<float>(options_.plus - 1);
}

constexpr std::array kPowersgdKeys = {
    low_rank::kRankKey,
    kWireKey,
    low_rank::kStartKey,
    Key{"iterations", "1", "the power iterations in a call, 1 to 3. An iteration takes two all-reduces"},
    Key{"half", "off", "whether a call sends only one of the two factors, in turn: on or off"},
    Key{"plus", "0",
        "with plus=N each Nth call goes uncompressed, and renews the subspace. At most 1048576. 0: no such calls"},
};

std::unique_ptr<TensorCodec> make_powersgd(const Options& options, const Shape& shape) {
  const low_rank::Sides sides = low_rank::sides_of(shape);
  PowerSgdOptions read{};
  read.rank = low_rank::rank_of(options, sides);
  read.wire = wire_of(options);
  read.warm = low_rank::is_warm(options);
  read.plus = static_cast<int>(options.integer("plus", 0, 1 << 20));
  read.iterations = static_cast<int>(options.integer("iterations", 1, 3));  // a call may have six sums
  read.half = options.flag("half");
  if (read.half && read.iterations > 1) {
    fail(Status::argument, "codec powersgd: half=on does half an iteration per call; iterations=", read.iterations,
         " contradicts it");
  }
  if (!read.warm && (read.half || read.plus > 0)) {
    fail(Status::argument, "codec powersgd: ", read.half ? "half=on" : sentence("plus=", read.plus),
         " carries a subspace from call to call; start=fresh contradicts it");
  }
  return std::make_unique<PowerSgd>(sides, read);
}

}  // namespace

CodecEntry powersgd_entry() noexcept {
  return {.name = "powersgd",
          .summary = "low-rank factors, summed exactly (PowerSGD)",
          .error_feedback = true,
          .needs_matrix = true,
          .error = 1,
          .keys = kPowersgdKeys,
          .make = make_powersgd};
}

}  // namespace gossamer
