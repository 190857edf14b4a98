#include <array>
#include <cmath>

#include "topology/gossip_graph.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

// The paper bounds the shifts that leave a difference of ε with probability 1 − p by (8/3) ln(2n/p) / ε². Its analysis
// has eta = 1/2; its program has 1, which hardly averages, as a round then gives the other rank (n − 1)/n. Its one-peer
// graphs never repeat; here they do, which bounds the connections.
constexpr std::array kEquitopoKeys = {
    Key{"variant", "D",
        "D (directed, all shifts at once), U (undirected, all at once), OD (directed, one shift a round), OU "
        "(undirected, one peer a round)"},
    Key{"M", "0",
        "the number of random shifts. 0: 4 ln n, rounded up. A round then about halves the ranks' differences"},
    Key{"eta", "0.5", "share of the exchange in a round of OD and OU: a number in (0, 1]"},
    Key{"rounds", "0", "the period of OD and OU, in rounds. 0: after M rounds"},
};

// Size and weights of the graph that the options ask for.
struct Shape {
  std::size_t size = 1;
  std::size_t shifts = 1;
  std::size_t rounds = 1;
  double exchanged = 1;  // sum of the weights that a round gives to other ranks' values

  [[nodiscard]] std::size_t random_shift(Random& random) const { return 1 + random.below(size - 1); }
};

// Rank i receives the value of rank i + shift. If two shifts are equal, the weights of their arcs add up.
void shift_all(MixingRound& round, std::size_t size, std::size_t shift, double weight) {
  for (std::size_t i = 0; i < size; ++i) round.arcs.push_back({(i + shift) % size, i, weight});
}

// All shifts in one round. In an undirected graph a rank receives from both directions, with half of the weight each.
void shift_at_once(GossipGraph& graph, const Shape& shape, Random& random) {
  const double weight = shape.exchanged / static_cast<double>(shape.shifts);
  graph.rounds[0].arcs.reserve((graph.directed ? 1 : 2) * shape.shifts * shape.size);
  for (std::size_t m = 0; m < shape.shifts; ++m) {
    const std::size_t shift = shape.random_shift(random);
    if (graph.directed) {
      shift_all(graph.rounds[0], shape.size, shift, weight);
    } else {
      shift_all(graph.rounds[0], shape.size, shift, weight / 2);
      shift_all(graph.rounds[0], shape.size, shape.size - shift, weight / 2);
    }
  }
}

// Pairs ranks that are `shift` apart. Starts at a random rank, and pairs a rank only if both are still free.
void meet_one(MixingRound& round, const Shape& shape, std::size_t shift, Random& random) {
  std::vector<char> met(shape.size, 0);
  const std::size_t first = random.below(shape.size);
  for (std::size_t step = 0; step < shape.size; ++step) {
    const std::size_t i = (first + step) % shape.size;
    const std::size_t j = (i + shift) % shape.size;
    if (met[i] != 0 || met[j] != 0) continue;
    link(round, i, j, shape.exchanged);
    met[i] = met[j] = 1;
  }
}

void shift_by_round(GossipGraph& graph, const Shape& shape, Random& random) {
  std::vector<std::size_t> shifts;
  for (std::size_t m = 0; m < shape.shifts; ++m) shifts.push_back(shape.random_shift(random));
  graph.rounds.resize(shape.rounds);
  for (MixingRound& round : graph.rounds) {
    const std::size_t shift = shifts[random.below(shifts.size())];
    if (graph.directed) {
      shift_all(round, shape.size, shift, shape.exchanged);
    } else {
      meet_one(round, shape, shift, random);
    }
  }
}

// Song, Li, Jin, Shi, Yan, Yin, Yuan, "Communication-efficient topologies for decentralized learning with O(1)
// consensus rate", NeurIPS 2022: D-EquiStatic, U-EquiStatic, OD-EquiDyn, OU-EquiDyn.
GossipGraph equitopo(const Options& options, const Layout& layout) {
  const std::size_t variant = options.choice("variant", {"D", "U", "OD", "OU"});
  const auto shifts = static_cast<std::size_t>(options.integer("M", 0, 1 << 20));
  const auto rounds = static_cast<std::size_t>(options.integer("rounds", 0, 1 << 20));
  const double eta = options.real_above("eta", 0, 1);
  if (layout.size == 1) return {};
  const bool one_by_one = variant >= 2;
  const auto size = static_cast<double>(layout.size);
  Shape shape{.size = layout.size, .exchanged = (one_by_one ? eta : 1) * (size - 1) / size};
  shape.shifts = shifts != 0 ? shifts : static_cast<std::size_t>(std::ceil(4 * std::log(size)));
  shape.rounds = rounds != 0 ? rounds : shape.shifts;
  return random_connected_graph(layout, "a larger M= helps", [&](Random& random) {
    GossipGraph graph{.size = layout.size, .rounds = {{}}, .directed = variant % 2 == 0, .weighted = true};
    one_by_one ? shift_by_round(graph, shape, random) : shift_at_once(graph, shape, random);
    return graph;
  });
}

}  // namespace

TopologyEntry equitopo_entry() noexcept {
  return {.name = "equitopo",
          .summary = "gossip: random shifts of all ranks. The spectral gap does not shrink as ranks are added",
          .form = "equitopo[:variant=D|U|OD|OU,...]",
          .keys = kEquitopoKeys,
          .make = equitopo};
}

}  // namespace gossamer
