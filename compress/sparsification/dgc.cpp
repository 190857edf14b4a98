#include <bit>

#include "compress/codec.hpp"
#include "compress/sparsification/momentum_union.hpp"

namespace gossamer {
namespace {

constexpr double kFirstDensity = 0.25;
constexpr double kSampleShare = 0.01;
constexpr std::size_t kDgcLeastSample = 1024;
constexpr double kTooMany = 1.3;  // times the wanted number: the largest of them are chosen exactly
constexpr double kTooFew = 0.8;   // times the wanted number: the threshold falls by this factor
constexpr int kAdjustments = 10;

/// Deep gradient compression: Lin et al., "Deep gradient compression: reducing the communication bandwidth for
/// distributed training", ICLR 2018. A sampled threshold, corrected until about the wanted number of values reach it;
/// in the first calls the density falls from a quarter by equal factors.
class DgcSelection final : public Selection {
 public:
  DgcSelection(double ratio, std::int64_t warm_up) noexcept : Selection(ratio), warm_up_(warm_up) {}

  [[nodiscard]] bool surveys() const noexcept override { return true; }
  void survey(Chunk values, const StepContext& context) override {
    const double density = density_at(context.own.call);
    const double wanted = std::max(1.0, std::floor(density * static_cast<double>(values.count)));
    exact_ = !find_threshold(values.floats(), density, wanted);
    if (exact_) selector_.choose(values.floats(), static_cast<std::size_t>(wanted));
  }
  void pick(Chunk chunk, SparseVector& out) override {
    if (exact_) return selector_.pick(chunk.floats(), chunk.offset, out);
    pick_above(chunk.floats(), least_ - 1, 0, out);
  }
  void reset() override {
    selector_.reset();
    exact_ = true;
  }

 private:
  /// `call` counts from 1.
  [[nodiscard]] double density_at(std::uint32_t call) const noexcept {
    const std::int64_t done = std::max<std::int64_t>(call, 1) - 1;
    if (done >= warm_up_ || share() >= kFirstDensity) return share();
    return kFirstDensity * std::pow(share() / kFirstDensity, static_cast<double>(done) / static_cast<double>(warm_up_));
  }
  bool find_threshold(std::span<const float> values, double density, double wanted) {
    const auto taken =
        std::max(kDgcLeastSample, static_cast<std::size_t>(kSampleShare * static_cast<double>(values.size())));
    if (taken >= values.size()) return false;
    sample_.take(values, taken);
    least_ = sample_.upper_quantile(density);
    for (int i = 0; i <= kAdjustments && least_ > 0; ++i) {
      const auto found = static_cast<double>(count_at_least(values, least_));
      if (found > kTooMany * wanted) return false;
      if (found >= kTooFew * wanted) return true;
      least_ = key_of(std::bit_cast<float>(least_) * static_cast<float>(kTooFew));
    }
    return false;
  }
  std::size_t count_at_least(std::span<const float> values, std::uint32_t key) {
    // No key lies strictly between a key and itself, so that room_ stays empty.
    return kernels::count_bracket(values, key, key, room_).at_least_low;
  }

  std::int64_t warm_up_;
  bool exact_ = true;
  std::uint32_t least_ = 1;  ///< smallest key that is kept, unless exact_
  MagnitudeSample sample_;
  TopKSelector selector_;
  std::vector<std::uint32_t> room_ = std::vector<std::uint32_t>(8192);  ///< which count_bracket() asks for
};

constexpr Key kDgcKeys[] = {
    {"ratio", "0.001", "share of the elements that is kept, in (0, 1]; 1 is momentum SGD, uncompressed"},
    {"momentum", "0.9", "momentum factor, 0 to 0.9999"},
    {"clip", "0", "the largest norm of the gradient. Each of n ranks clips to clip / sqrt(n). 0 clips nothing"},
    {"nesterov", "off", "whether the momentum is Nesterov's: on or off"},
    {"masking", "on", "elements that are sent lose their momentum: on or off"},
    {"warmup", "0", "calls during which the kept share falls from a quarter to the ratio, 0 to 1000000000"},
    kValuesKey,
    kIndicesKey,
};

std::unique_ptr<TensorCodec> make_dgc(const Options& options, const Shape& shape) {
  MomentumRule rule;
  rule.momentum = static_cast<float>(options.real("momentum", 0, 0.9999));
  rule.clip = options.real("clip", 0, 1e38);
  rule.nesterov = options.flag("nesterov");
  rule.masking = options.flag("masking");
  const double ratio = options.real_above("ratio", 0, 1);
  SparseMethod method{.name = "dgc.1",
                      .coders = {read_values(options), read_indices(options)},
                      .selection = std::make_unique<DgcSelection>(ratio, options.integer("warmup", 0, 1000000000))};
  return std::make_unique<MomentumUnion>(std::move(method), rule, shape.count());
}

}  // namespace

CodecEntry dgc_entry() noexcept {
  return {.name = "dgc",
          .summary = "the largest values of the gradient's momentum; elements that are sent lose their momentum",
          .error_feedback = true,
          .for_each_rank = true,
          .error = 1,
          .keys = kDgcKeys,
          .make = make_dgc};
}

}  // namespace gossamer
