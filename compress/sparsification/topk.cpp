#include <algorithm>

#include "compress/codec.hpp"
#include "compress/sparsification/sparse_codec.hpp"

namespace gossamer {
namespace {

constexpr Key kTopkKeys[] = {kRatioKey, kValuesKey, kIndicesKey, merge_key("union")};

/// The largest values, chosen here or by others.
class LargestValues final : public TopKSelection {
 public:
  explicit LargestValues(double ratio) noexcept : TopKSelection(ratio, KeptCount::down) {}

  void survey(Chunk values, const StepContext& context) override {
    given_ = false;
    TopKSelection::survey(values, context);
  }
  void pick(Chunk chunk, SparseVector& out) override {
    if (!given_) return TopKSelection::pick(chunk, out);
    const auto begin = std::ranges::lower_bound(indices_, chunk.offset) - indices_.begin();
    const auto end = std::ranges::lower_bound(indices_, chunk.offset + chunk.count) - indices_.begin();
    const auto entries = static_cast<std::size_t>(end - begin);
    out.make_room(entries);
    std::transform(indices_.begin() + begin, indices_.begin() + end, out.end_indices(),
                   [&](std::uint32_t index) { return static_cast<std::uint32_t>(index - chunk.offset); });
    std::copy(values_.begin() + begin, values_.begin() + end, out.end_values());
    out.added(entries);
  }
  void take(std::span<const std::uint32_t> indices, std::span<const float> values) noexcept {
    indices_ = indices;
    values_ = values;
    given_ = true;
  }

 private:
  bool given_ = false;
  std::span<const std::uint32_t> indices_;
  std::span<const float> values_;
};

/// Unions of unrounded values.
class TopK final : public SparseUnion, public SendsLargest {
 public:
  TopK(const SparseCoders& coders, double ratio) noexcept
      : SparseUnion({"topk.1", coders, std::make_unique<LargestValues>(ratio)}) {}

  [[nodiscard]] SendsLargest* sends_largest() noexcept override { return keeps_all() ? nullptr : this; }
  [[nodiscard]] std::size_t number_of_largest(std::size_t count) const noexcept override {
    return selection().number_of(count);
  }
  void take_largest(std::span<const std::uint32_t> indices, std::span<const float> values) noexcept override {
    selection().take(indices, values);
  }

 private:
  [[nodiscard]] LargestValues& selection() const noexcept { return static_cast<LargestValues&>(*method().selection); }
};

std::unique_ptr<TensorCodec> make_topk_by_options(const Options& options, const Shape&) {
  const double ratio = options.real_above("ratio", 0, 1);
  const SparseCoders coders{read_values(options), read_indices(options)};
  const bool reselects = read_reselect(options);
  if (!reselects && coders.values.coder == ValueCoder::fp32) return std::make_unique<TopK>(coders, ratio);
  return make_topk("topk.1", coders, ratio, reselects);
}

}  // namespace

CodecEntry topk_entry() noexcept {
  return {.name = "topk",
          .summary = "the largest values of the tensor, with their positions",
          .error_feedback = true,
          .error = 1,
          .keys = kTopkKeys,
          .alternatives = kMergeAlternatives,
          .make = make_topk_by_options};
}

}  // namespace gossamer
