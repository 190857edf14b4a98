
#include "topology/shape.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

// Ryabinin, Gorbunov, Plokhotnyuk, Pekhimenko, "Moshpit SGD: communication-efficient decentralized training on
// heterogeneous unreliable devices", NeurIPS 2021; here on a full grid.
GossipGraph moshpit(const Options& options, const Layout& layout) {
  std::vector<std::size_t> factors = parse_shape(options, layout, "moshpit", "moshpit:AxB or moshpit:AxBxC");
  std::erase(factors, std::size_t{1});
  return {.size = layout.size, .rounds = average_by_digits(all_places(layout.size), factors), .weighted = true};
}

}  // namespace

TopologyEntry moshpit_entry() noexcept {
  return {.name = "moshpit",
          .summary =
              "gossip: in each round the ranks along one axis of a grid average. The mean is exact after a round for "
              "each axis",
          .form = "moshpit:AxB[xC...]",
          .takes_items = true,
          .make = moshpit};
}

}  // namespace gossamer
