#include <algorithm>
#include <array>
#include <optional>
#include <set>

#include "base/error.hpp"
#include "topology/gossip_graph.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

// As ranks are added, the gap stays near 1 − (1 + 2√(D−1)) / (1 + D): Friedman, "A proof of Alon's second eigenvalue
// conjecture", Memoirs of the AMS 195, 2008.
constexpr std::array kRandomRegularKeys = {
    Key{"degree", "4", "neighbours of every rank: an integer from 1, below n, and even if n is odd"},
};

using Edges = std::set<std::pair<std::size_t, std::size_t>>;

std::pair<std::size_t, std::size_t> edge_of(std::size_t a, std::size_t b) {
  return {std::min(a, b), std::max(a, b)};
}

// Every vertex has `degree` ends of edges, which are paired at random. Pairs that would make a loop or repeat an edge
// are taken apart, and their ends paired again with others. Returns nothing if the last ends cannot be paired. Steger,
// Wormald, "Generating random regular graphs quickly", Combinatorics, Probability and Computing 8, 1999.
std::optional<Edges> pair_ends(std::size_t size, std::size_t degree, Random& random) {
  std::vector<std::size_t> ends;
  for (std::size_t i = 0; i < size * degree; ++i) ends.push_back(i % size);
  Edges edges;
  for (int stuck = 0; !ends.empty() && stuck < 50;) {
    random.shuffle(ends);
    std::vector<std::size_t> left;
    for (std::size_t i = 1; i < ends.size(); i += 2) {
      if (ends[i - 1] != ends[i] && edges.insert(edge_of(ends[i - 1], ends[i])).second) continue;
      left.push_back(ends[i - 1]);
      left.push_back(ends[i]);
    }
    stuck = left.size() < ends.size() ? 0 : stuck + 1;
    ends = std::move(left);
  }
  if (!ends.empty()) return std::nullopt;
  return edges;
}

GossipGraph make_regular(std::size_t size, std::size_t degree, Random& random) {
  // A dense graph is made as the complement of a sparse one, which is faster.
  const bool inverted = 2 * degree > size - 1;
  std::optional<Edges> edges;
  while (!edges) edges = pair_ends(size, inverted ? size - 1 - degree : degree, random);
  GossipGraph graph{.size = size, .rounds = {{}}};
  if (!inverted) {
    for (const auto& [i, j] : *edges) link(graph.rounds[0], i, j);
    return graph;
  }
  for (std::size_t i = 0; i < size; ++i) {
    for (std::size_t j = i + 1; j < size; ++j) {
      if (!edges->contains({i, j})) link(graph.rounds[0], i, j);
    }
  }
  return graph;
}

GossipGraph random_regular(const Options& options, const Layout& layout) {
  const auto degree = static_cast<std::size_t>(options.integer("degree", 1, INT32_MAX));
  if (layout.size == 1) return {};
  if (degree >= layout.size || degree * layout.size % 2 != 0) {
    fail(Status::argument, "topology ", layout.spec, ": no graph of ", layout.size, " ranks has degree ", degree,
         " everywhere; degree is below the number of ranks, and one of the two is even");
  }
  return random_connected_graph(layout, "a larger degree= helps",
                                [&](Random& random) { return make_regular(layout.size, degree, random); });
}

}  // namespace

TopologyEntry random_regular_entry() noexcept {
  return {.name = "random-regular",
          .summary = "gossip: a random graph in which all ranks have equally many neighbours",
          .form = "random-regular[:degree=D]",
          .keys = kRandomRegularKeys,
          .make = random_regular};
}

}  // namespace gossamer
