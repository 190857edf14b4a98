#include "compress/codec.hpp"
#include "compress/sparsification/sparse_codec.hpp"

namespace gossamer {
namespace {

/// Sparse ternary compression: Sattler et al., "Robust and communication-efficient federated learning from non-i.i.d.
/// data", TNNLS 2019. The paper compresses what clients and the server send; here every partial sum is compressed.
constexpr Key kStcKeys[] = {
    {"ratio", "0.0025", "share of the elements that is kept, in (0, 1]"},
    {"indices", "golomb", kIndicesKey.meaning},
    merge_key("reselect"),
};

/// The default first: of equally good settings, reduce=auto takes the first.
constexpr Alternative kStcAlternatives[] = {kMergeAlternatives[1], kMergeAlternatives[0]};

std::unique_ptr<TensorCodec> make_stc(const Options& options, const Shape&) {
  const double ratio = options.real_above("ratio", 0, 1);
  return make_topk("stc.1", {ValueCoder::sign, read_indices(options)}, ratio, read_reselect(options));
}

}  // namespace

CodecEntry stc_entry() noexcept {
  return {.name = "stc",
          .summary = "the positions and signs of the largest values, and their mean magnitude",
          .error_feedback = true,
          .error = 1,
          .keys = kStcKeys,
          .alternatives = kStcAlternatives,
          .make = make_stc};
}

}  // namespace gossamer
