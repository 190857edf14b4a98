#include "lib/gossip/registry.hpp"

namespace gossamer {

GossipMethod mean_method() noexcept {
  return {.name = "mean",
          .summary = "the mean of all ranks, by the tensor's all-reduce: for local SGD and outer steps",
          .keys = {},
          .graph = {},
          .kind = MeanOfAll()};
}

}  // namespace gossamer
