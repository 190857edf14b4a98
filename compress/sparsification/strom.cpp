#include <algorithm>
#include <cmath>

#include "base/error.hpp"
#include "compress/codec.hpp"
#include "compress/payload/signed_counts.hpp"
#include "compress/sparsification/sparse_codec.hpp"
#include "compress/sparsification/topk_selector.hpp"

namespace gossamer {
namespace {

/// A guess: the share of elements beyond the threshold depends on the data.
constexpr double kStromTypicalShare = 0.01;

/// Strom, "Scalable distributed DNN training using commodity GPU cloud computing", Interspeech 2015: every value beyond
/// tau is sent as ±tau, and the rest of it stays in the residual. Partial sums count multiples of tau, so that hops add
/// integers.
class Strom final : public MergeableCodec {
 public:
  Strom(double tau, std::optional<IndexCoder> indices) noexcept : tau_(tau), indices_(indices) {}

  [[nodiscard]] std::string_view name() const noexcept override { return "strom.1"; }
  [[nodiscard]] std::size_t max_payload(std::size_t count) const noexcept override { return max_counts_payload(count); }
  [[nodiscard]] std::size_t typical_sum(std::size_t count, int contributions) const noexcept override {
    const double density = 1 - std::pow(1 - kStromTypicalShare, contributions);
    const double bits = 2 + std::log2(1 / kStromTypicalShare) + 1 + std::log2(contributions);
    const auto bytes = static_cast<std::size_t>(density * static_cast<double>(count) * bits / 8);
    return std::min(kCountsHeaderBytes + bytes, max_payload(count));
  }
  [[nodiscard]] bool surveys() const noexcept override { return false; }
  void begin(Chunk, const StepContext& context) override {
    const auto tau = static_cast<float>(tau_ * static_cast<double>(context.input_scale));
    units_ = {1, tau, tau};
  }
  Bytes encode(Chunk chunk, MutableBytes slot) override {
    chosen_.clear();
    pick_above(chunk.floats(), key_of(units_.positive), 0, chosen_);
    for (float& value : chosen_.values()) value = std::copysign(1.0F, value);
    return write_counts(chosen_, chunk.count, units_, indices_, slot);
  }
  void accumulate(Bytes payload, float scale, Chunk out) const override {
    accumulate_counts(CountsPayload::parse(payload, out.count), scale, out.floats(), scratch_.a);
  }
  Bytes merge(Bytes a, Bytes b, std::size_t count, MutableBytes slot) const override {
    const CountsPayload left = CountsPayload::parse(a, count);
    const CountsPayload right = CountsPayload::parse(b, count);
    for (const float unit : {left.units.negative, right.units.positive, right.units.negative}) {
      if (unit != left.units.positive) {
        fail(Status::corrupt, "strom payloads have different quanta, ", left.units.positive, " and ", unit);
      }
    }
    CountUnits units = left.units;
    units.contributions += right.units.contributions;
    if (units.contributions > kMaxContributions) {
      fail(Status::corrupt, "strom payloads sum to ", units.contributions, " contributions; ", kMaxContributions,
           " are possible");
    }
    read_counts(left, scratch_.a);
    read_counts(right, scratch_.b);
    add_sparse(scratch_.a, scratch_.b, scratch_.sum);
    scratch_.sum.keep_if([](float value) { return value != 0; });
    if (!std::isfinite(units.positive * static_cast<float>(units.contributions))) {
      fail(Status::corrupt, "strom payloads sum ", units.contributions, " quanta of ", units.positive);
    }
    return write_counts(scratch_.sum, count, units, indices_, slot);
  }

 private:
  double tau_;
  std::optional<IndexCoder> indices_;
  CountUnits units_;
  SparseVector chosen_;
  mutable MergeScratch scratch_;
};

constexpr Key kStromKeys[] = {
    {"tau", "0.01", "values beyond tau are sent as plus or minus tau, in the units of the input; 1e-30 to 1e30"},
    kIndicesKey,
};

}  // namespace

CodecEntry strom_entry() noexcept {
  return {.name = "strom",
          .summary = "plus or minus tau for values beyond tau, with their positions; sums are exact integers",
          .error_feedback = true,
          .error = 1,
          .keys = kStromKeys,
          .make = [](const Options& options, const Shape&) -> std::unique_ptr<TensorCodec> {
            return std::make_unique<Strom>(options.real("tau", 1e-30, 1e30), read_indices(options));
          }};
}

}  // namespace gossamer
