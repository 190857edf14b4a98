#include "compress/codec.hpp"
#include "compress/sparsification/sparse_codec.hpp"

namespace gossamer {
namespace {

/// The operators of Basu et al., "Qsparse-local-SGD: distributed SGD with quantization, sparsification and local
/// computations", NeurIPS 2019: the largest values, quantised at random to a few levels (QTop_k) or to their signs
/// (SignTop_k).
constexpr Key kQsparseKeys[] = {
    kRatioKey,
    {"values", "levels",
     "how values are written. levels: as evenly spaced levels up to the largest value. sign: as signs, with the mean "
     "magnitude"},
    {"levels", "7", "levels above zero, 1 to 127; a value takes 1 + ceil(log2(levels + 1)) bits"},
    kIndicesKey,
    merge_key("union"),
};

std::unique_ptr<TensorCodec> make_qsparse(const Options& options, const Shape&) {
  const double ratio = options.real_above("ratio", 0, 1);
  const auto levels = static_cast<std::uint8_t>(options.integer("levels", 1, kMaxLevels));
  const bool signs = options.choice("values", {"levels", "sign"}) == 1;
  const ValueFormat format = signs ? ValueFormat(ValueCoder::sign) : ValueFormat(ValueCoder::levels, levels);
  return make_topk("qsparse.1", {format, read_indices(options)}, ratio, read_reselect(options));
}

}  // namespace

CodecEntry qsparse_entry() noexcept {
  return {.name = "qsparse",
          .summary = "the largest values with their positions, rounded at random to a few levels or to their signs",
          .error_feedback = true,
          .error = 2.5,  // of one level: variance |x|(max - |x|) < 6 x^2
          .keys = kQsparseKeys,
          .alternatives = kMergeAlternatives,
          .make = make_qsparse};
}

}  // namespace gossamer
