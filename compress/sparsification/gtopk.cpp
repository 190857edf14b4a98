#include "compress/codec.hpp"
#include "compress/sparsification/sparse_codec.hpp"

namespace gossamer {
namespace {

constexpr Key kGtopkKeys[] = {kRatioKey, kValuesKey, kIndicesKey};

/// Global top-k (Shi, Wang, Zhao, Tang, Wang, Tang, Chu, "A distributed synchronous SGD algorithm with global top-k
/// sparsification for low bandwidth networks", ICDCS 2019): every hop keeps only the largest values of its partial sum.
/// The rank that drops a value keeps it as residual, so that nothing is lost on the way.
std::unique_ptr<TensorCodec> make_gtopk(const Options& options, const Shape&) {
  const double ratio = options.real_above("ratio", 0, 1);
  return make_topk("gtopk.1", {read_values(options), read_indices(options)}, ratio, true);
}

}  // namespace

CodecEntry gtopk_entry() noexcept {
  return {.name = "gtopk",
          .summary =
              "the largest values of every partial sum, with their positions. The result has as many values as one "
              "rank's choice",
          .error_feedback = true,
          .error = 1,
          .keys = kGtopkKeys,
          .make = make_gtopk};
}

}  // namespace gossamer
