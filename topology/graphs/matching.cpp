#include <array>
#include <bit>

#include "topology/gossip_graph.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

constexpr std::array kMatchingKeys = {
    Key{"rounds", "0", "rounds after which the partners repeat. 0: twice log2 n, rounded up"},
};

// In each round the ranks are paired at random; if their number is odd, one stays alone. As in randomised gossip: Boyd,
// Ghosh, Prabhakar, Shah, IEEE Trans. Information Theory 52, 2006.
GossipGraph matching(const Options& options, const Layout& layout) {
  const auto asked = static_cast<std::size_t>(options.integer("rounds", 0, 1 << 20));
  const std::size_t rounds = asked != 0 ? asked : 2 * static_cast<std::size_t>(std::bit_width(layout.size - 1));
  return random_connected_graph(layout, "more rounds= help", [&](Random& random) {
    GossipGraph graph{.size = layout.size, .rounds = std::vector<MixingRound>(rounds), .weighted = true};
    std::vector<std::size_t> order = all_places(layout.size);
    for (MixingRound& round : graph.rounds) {
      random.shuffle(order);
      for (std::size_t i = 1; i < order.size(); i += 2) link(round, order[i - 1], order[i], 0.5);
    }
    return graph;
  });
}

}  // namespace

TopologyEntry matching_entry() noexcept {
  return {.name = "matching",
          .summary = "gossip: in each round each rank averages with one random partner",
          .form = "matching[:rounds=R]",
          .keys = kMatchingKeys,
          .make = matching};
}

}  // namespace gossamer
