#include <algorithm>
#include <array>

#include "compress/codec.hpp"
#include "compress/sparsification/sparse_codec.hpp"

namespace gossamer {
namespace {

/// max(1, ⌊ratio · count⌋)
std::size_t share_of(std::size_t count, double ratio) noexcept {
  return std::max<std::size_t>(1, static_cast<std::size_t>(ratio * static_cast<double>(count)));
}

/// The bound with which pick_above() picks `magnitude` and larger ones; 0 for 0.
std::uint32_t key_below(float magnitude) noexcept {
  const std::uint32_t key = key_of(magnitude);
  return key - (key > 0 ? 1 : 0);
}

/// How many values have keys above `above`.
std::size_t count_above(std::span<const float> values, std::uint32_t above) noexcept {
  std::size_t count = 0;
  constexpr std::size_t kBlock = 4096;  // short enough for counters of 32 bits
  for (std::size_t at = 0; at < values.size(); at += kBlock) {
    std::uint32_t here = 0;
    for (const float value : values.subspan(at, std::min(kBlock, values.size() - at))) {
      here += static_cast<std::int32_t>(key_of(value)) > static_cast<std::int32_t>(above) ? 1U : 0U;
    }
    count += here;
  }
  return count;
}

/// Every `period` calls, exactly the k largest values. In the calls between, the values above the threshold that was
/// found then, as long as there are 2k/3 to 5k/4 of them.
class ReusedThreshold final : public Selection {
 public:
  static constexpr std::size_t kFloats = 2;

  /// `state`: kFloats, zeros at first.
  ReusedThreshold(double ratio, std::size_t period, std::span<float> state) noexcept
      : Selection(ratio), exact_(ratio, KeptCount::down), period_(period), threshold_(state[0]), age_(state[1]) {}

  [[nodiscard]] bool surveys() const noexcept override { return true; }
  void survey(Chunk values, const StepContext& context) override {
    above_ = key_below(threshold_ * context.input_scale);
    reusing_ = age_ > 0 && age_ < static_cast<float>(period_) && fits(values);
    age_ = reusing_ ? age_ + 1 : 1;
    if (reusing_) return;
    exact_.survey(values, context);
    threshold_ = exact_.smallest() / context.input_scale;
  }
  void pick(Chunk chunk, SparseVector& out) override {
    reusing_ ? pick_above(chunk.floats(), above_, 0, out) : exact_.pick(chunk, out);
  }
  void reset() override {
    exact_.reset();
    reusing_ = false;
  }

 private:
  [[nodiscard]] bool fits(Chunk values) const noexcept {
    const auto k = static_cast<double>(exact_.number_of(values.count));
    const auto kept = static_cast<double>(count_above(values.floats(), above_));
    return 3 * kept >= 2 * k && 4 * kept <= 5 * k;
  }

  TopKSelection exact_;
  std::size_t period_;
  float& threshold_;  ///< the k-th largest magnitude, in the units of the input
  float& age_;        ///< calls since the threshold was found, including that one; 0: never found
  std::uint32_t above_ = 0;
  bool reusing_ = false;
};

/// A histogram of where the large sums of the last result lie. All ranks have the same result, and so the same
/// histogram. It determines the borders of chunks, and how many of the k entries that travel back each chunk has.
class LargeSumHistogram {
 public:
  static constexpr std::size_t kFloats = 1024;

  /// `state`: kFloats, zeros at first.
  explicit LargeSumHistogram(std::span<float> state) noexcept : counts_(state) {}

  /// Before a call. `entries`: k.
  void survey(std::size_t count, std::size_t entries, const RandomStream& shared) noexcept {
    count_ = static_cast<double>(std::max<std::size_t>(count, 1));
    entries_ = static_cast<double>(entries);
    start_ = static_cast<double>(shared.words(0)[0]) * 0x1p-32;
    for (std::size_t i = 0; i < kFloats; ++i) before_[i + 1] = before_[i] + static_cast<double>(counts_[i]);
  }
  /// See Balanced. Each chunk gets an even share of a weighted sum: three quarters are the last result's large sums,
  /// one quarter is the elements. So no chunk has more than 4/3 of an even share of the large sums, or more than four
  /// times an even length.
  [[nodiscard]] std::size_t border(std::size_t start, std::size_t length, std::size_t index,
                                   std::size_t chunks) const noexcept {
    const double first = large_before(start);
    const double large = large_before(start + length) - first;
    const double wanted = static_cast<double>(index) / static_cast<double>(chunks);
    std::size_t low = 0;
    for (std::size_t high = length; low < high;) {
      const std::size_t middle = low + (high - low) / 2;
      const double even = static_cast<double>(middle) / static_cast<double>(length);
      const double share = large > 0 ? mixed((large_before(start + middle) - first) / large, even) : even;
      if (share < wanted) {
        low = middle + 1;
      } else {
        high = middle;
      }
    }
    return start + low;
  }
  /// How many entries of elements [start, start + length) may travel back: k in all, however the tensor is divided. The
  /// paper's threshold, reused for some calls, would let through several times k while residuals grow.
  [[nodiscard]] std::size_t quota(std::size_t start, std::size_t length) const noexcept {
    return entries_before(start + length) - entries_before(start);
  }
  /// Counts where the larger half of a result's entries lie.
  void learn(std::span<const float> result) {
    found_.clear();
    pick_above(result, 0, 0, found_);
    std::fill(counts_.begin(), counts_.end(), 0.0F);
    if (found_.size() == 0) return;
    keys_.resize(found_.size());
    std::transform(found_.values().begin(), found_.values().end(), keys_.begin(), key_of);
    const std::uint32_t median = nth_largest(keys_, keys_.size() / 2);
    for (std::size_t i = 0; i < found_.size(); ++i) {
      if (key_of(found_.values()[i]) >= median) counts_[bucket_of(found_.indices()[i])] += 1;
    }
  }

 private:
  static constexpr double kLargeWeight = 1 - 1.0 / Balanced::kLongest;

  static double mixed(double large, double even) noexcept { return kLargeWeight * large + (1 - kLargeWeight) * even; }
  [[nodiscard]] std::size_t bucket_of(std::size_t element) const noexcept {
    return std::min(static_cast<std::size_t>(static_cast<double>(element) / count_ * kFloats), kFloats - 1);
  }
  [[nodiscard]] double large_before(std::size_t element) const noexcept {
    const std::size_t bucket = bucket_of(element);
    const double inside = static_cast<double>(element) / count_ * kFloats - static_cast<double>(bucket);
    return before_[bucket] + std::min(inside, 1.0) * static_cast<double>(counts_[bucket]);
  }
  [[nodiscard]] std::size_t entries_before(std::size_t element) const noexcept {
    const double even = static_cast<double>(element) / count_;
    const double share = before_.back() > 0 ? mixed(large_before(element) / before_.back(), even) : even;
    return static_cast<std::size_t>(entries_ * share + start_);
  }

  std::span<float> counts_;  ///< of large sums in kFloats equally long ranges of the tensor
  double count_ = 1;
  double entries_ = 0;
  double start_ = 0;  ///< random, in [0, 1): which of several chunks gets an entry they share differs from call to call
  std::array<double, kFloats + 1> before_{};  ///< sums of counts_
  SparseVector found_;
  std::vector<std::uint32_t> keys_;
};

/// Ok-Topk (Li & Hoefler, "Near-optimal sparse allreduce for distributed deep learning", PPoPP 2022): the owners of the
/// tensor's chunks sum each rank's largest values, and send back the largest sums. The chunks' borders are chosen so
/// that owners get about equally many values.
class OkTopK final : public SparseUnion, public Balanced {
 public:
  static constexpr std::size_t kFloats = ReusedThreshold::kFloats + LargeSumHistogram::kFloats;

  /// `state`: kFloats, of which the first belong to the method's ReusedThreshold.
  OkTopK(SparseMethod method, double ratio, std::unique_ptr<std::vector<float>> state)
      : SparseUnion(std::move(method)),
        ratio_(ratio),
        state_(std::move(state)),
        histogram_(std::span(*state_).subspan(ReusedThreshold::kFloats)) {}

  [[nodiscard]] Balanced* balanced() noexcept override { return this; }
  [[nodiscard]] std::span<float> state() noexcept override { return *state_; }
  void reset() override {
    SparseUnion::reset();
    std::fill(state_->begin(), state_->end(), 0.0F);
  }
  void begin(Chunk tensor, const StepContext& context) override {
    SparseUnion::begin(tensor, context);
    histogram_.survey(tensor.count, share_of(tensor.count, ratio_), context.shared);
  }
  [[nodiscard]] std::size_t border(std::size_t start, std::size_t length, std::size_t index,
                                   std::size_t chunks) const noexcept override {
    return histogram_.border(start, length, index, chunks);
  }
  void learn(std::span<const float> result) override { histogram_.learn(result); }
  [[nodiscard]] bool finishes() const noexcept override { return true; }
  Bytes finish(Bytes sum, Chunk chunk, MutableBytes slot) override {
    const SparsePayload payload = SparsePayload::parse(sum, chunk.count);
    values_.assign(chunk.count, 0.0F);
    accumulate_payload(payload, 1, values_, scratch().a);
    kept_.clear();
    largest_.choose(values_, keeps_all() ? chunk.count : histogram_.quota(chunk.offset, chunk.count));
    largest_.pick(values_, 0, kept_);
    return write_sparse(kept_, chunk.count, method().coders, slot);
  }

 private:
  double ratio_;
  std::unique_ptr<std::vector<float>> state_;
  LargeSumHistogram histogram_;
  TopKSelector largest_;
  std::vector<float> values_;
  SparseVector kept_;
};

constexpr Key kOktopkKeys[] = {
    kRatioKey,
    {"period", "32", "calls that reuse a threshold, 1 to 1000000"},
    kValuesKey,
    kIndicesKey,
};

std::unique_ptr<TensorCodec> make_oktopk(const Options& options, const Shape&) {
  const double ratio = options.real_above("ratio", 0, 1);
  const auto period = static_cast<std::size_t>(options.integer("period", 1, 1000000));
  auto state = std::make_unique<std::vector<float>>(OkTopK::kFloats);
  SparseMethod method{
      .name = "oktopk.2",
      .coders = {read_values(options), read_indices(options)},
      .selection = std::make_unique<ReusedThreshold>(ratio, period, std::span(*state).first(ReusedThreshold::kFloats))};
  return std::make_unique<OkTopK>(std::move(method), ratio, std::move(state));
}

}  // namespace

CodecEntry oktopk_entry() noexcept {
  return {.name = "oktopk",
          .summary = "the values beyond a reused threshold, then the largest of their sums, in balanced chunks",
          .error_feedback = true,
          .error = 1,
          .keys = kOktopkKeys,
          .make = make_oktopk};
}

}  // namespace gossamer
