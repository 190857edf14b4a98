#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "topology/links.hpp"
#include "topology/random.hpp"
#include "topology/topology.hpp"

namespace gossamer {

/// Vertex `from` sends its values to vertex `to`, which adds them with the factor `weight`. Two arcs, one each way,
/// make an undirected edge.
struct Arc {
  std::size_t from = 0;
  std::size_t to = 0;
  double weight = 0;

  bool operator==(const Arc&) const = default;
};

/// One round's mixing matrix. Arcs may come in any order; arcs with the same ends add up.
struct MixingRound {
  std::vector<Arc> arcs;
  std::vector<double> self_weights;  ///< by vertex; empty: 1 less the weights of the arcs to a vertex
};

/// A topology made of rings and complete graphs, one for each dimension: their Cartesian product.
struct ProductGraph {
  std::vector<Dimension> dimensions;  ///< strides are filled in by Topology
  std::vector<std::size_t> order{};   ///< position i is the layout's position order[i]; empty: the layout's order
  std::string reason{};               ///< why these dimensions and this order; empty: the spec leaves no choice
};

/// A topology given by a weighted graph for each gossip round. Vertices are positions 0 … size − 1.
struct GossipGraph {
  std::size_t size = 1;
  std::vector<MixingRound> rounds;  ///< gossip round t uses rounds[t mod rounds.size()]; empty: no messages (one rank)
  bool directed = false;            ///< false: every arc has its opposite
  bool weighted = false;            ///< false: one round, whose arcs get their weights by a rule of weights.hpp
  bool on_ranks = false;            ///< vertices are ranks, not positions
  std::string warning{};            ///< see Topology::warning()
  bool is_repeatable = true;        ///< false: making it again might give another graph, so ranks keep all its rows
};

/// What an entry of the registry makes its topology from. Positions are numbered host by host.
struct Layout {
  std::size_t size = 1;
  std::span<const std::size_t> ranks_per_host;  ///< in the order of positions
  std::span<const int> order;                   ///< the ranks, by position
  const Links& links;                           ///< between the ranks, measured or assumed
  std::uint64_t seed = 0;
  std::string_view spec;    ///< as the user wrote it, for error messages
  bool may_resize = false;  ///< A shape for another number of ranks stands for the nearest shape for `size`.
};

/// Adds an undirected edge between a and b.
void link(MixingRound& round, std::size_t a, std::size_t b, double weight = 0);
/// Adds edges by which `members` replace their values by their average: between any two of them, of weight 1 /
/// members.size().
void average(MixingRound& round, std::span<const std::size_t> members);
/// Rounds that average over the digits of an index into `members`, one digit a round: digit d has factors[d] values,
/// the first varies fastest, and the factors multiply to members.size(). All members are equal after them.
std::vector<MixingRound> average_by_digits(std::span<const std::size_t> members, std::span<const std::size_t> factors);

/// Calls `make` with other random numbers of `layout.seed` until its graph is strongly connected over all rounds.
/// Throws `argument` after 100 attempts, with `hint` on what to change.
GossipGraph random_connected_graph(const Layout& layout, std::string_view hint,
                                   const std::function<GossipGraph(Random&)>& make);

/// The mixing matrices of a gossip graph. Topology's functions of the same names explain the members.
struct MixingMatrices {
  std::vector<std::vector<Neighbourhood>> rounds;  ///< Each round has the rows that are kept, ascending by rank.
  std::uint64_t fingerprint = 0;
  MatrixFacts facts{};
};
/// `rank_of` has the rank of each vertex. Keeps the row of the rank `kept`, or else all rows. Throws `argument`, naming
/// `spec`, if the ranks cannot reach one value.
MixingMatrices mixing_matrices(GossipGraph graph, std::span<const int> rank_of, std::string_view weights,
                               std::string_view spec, std::optional<int> kept);
/// Whether a rank with this neighbourhood takes the mean of its own value and its neighbours', and sends to the same
/// neighbours as it receives from.
bool takes_mean(const Neighbourhood& around);

/// The vertices outside the strong component of vertex 0, over all rounds together; empty if the graph is connected.
std::vector<std::size_t> disconnected_vertices(const GossipGraph& graph);

}  // namespace gossamer
