#include "compress/codec.hpp"
#include "compress/sparsification/momentum_union.hpp"

namespace gossamer {
namespace {

/// Sparse gradient compression: Sun et al., "Sparse gradient compression for distributed SGD", DASFAA 2019. One buffer
/// holds both the momentum and the values not sent yet. It decays by the momentum factor, and elements that are sent
/// become 0 in it.
constexpr Key kSgcKeys[] = {
    kRatioKey,
    {"momentum", "0.9", "unsent values decay by this factor in each call, 0 to 0.9999"},
    kValuesKey,
    kIndicesKey,
};

std::unique_ptr<TensorCodec> make_sgc(const Options& options, const Shape& shape) {
  MomentumRule rule;
  rule.momentum = static_cast<float>(options.real("momentum", 0, 0.9999));
  const double ratio = options.real_above("ratio", 0, 1);
  SparseMethod method{.name = "sgc.1",
                      .coders = {read_values(options), read_indices(options)},
                      .selection = std::make_unique<TopKSelection>(ratio, KeptCount::down)};
  return std::make_unique<MomentumUnion>(std::move(method), rule, shape.count());
}

}  // namespace

CodecEntry sgc_entry() noexcept {
  return {.name = "sgc",
          .summary = "the largest values of one buffer that is both momentum and memory of what was not sent",
          .error_feedback = false,
          .for_each_rank = true,
          .error = 1,
          .keys = kSgcKeys,
          .make = make_sgc};
}

}  // namespace gossamer
