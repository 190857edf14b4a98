// Which vertices of a graph reach which others, and how far apart they are.
#include <algorithm>
#include <boost/graph/adjacency_list.hpp>
#include <boost/graph/breadth_first_search.hpp>
#include <boost/graph/strong_components.hpp>
#include <set>
#include <vector>

#include "topology/gossip_graph.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

using Arcs = boost::adjacency_list<boost::vecS, boost::vecS, boost::directedS>;

// The vertices outside the strong component of vertex 0.
std::vector<std::size_t> disconnected_from_first(const Arcs& graph) {
  std::vector<int> component(boost::num_vertices(graph));
  boost::strong_components(graph,
                           boost::make_iterator_property_map(component.begin(), get(boost::vertex_index, graph)));
  std::vector<std::size_t> apart;
  for (std::size_t vertex = 1; vertex < component.size(); ++vertex) {
    if (component[vertex] != component[0]) apart.push_back(vertex);
  }
  return apart;
}

// A graph of the ranks, with an arc from a rank to every rank that it sends to in some round.
Arcs arcs_of(const Topology& topology) {
  Arcs graph(static_cast<std::size_t>(topology.size()));
  for (int rank = 0; rank < topology.size(); ++rank) {
    std::set<int> receivers;
    for (std::uint64_t round = 0; round < topology.period(); ++round) {
      for (const Edge& edge : topology.at(rank, round).out) receivers.insert(edge.rank);
    }
    for (const int other : receivers) {
      boost::add_edge(static_cast<std::size_t>(rank), static_cast<std::size_t>(other), graph);
    }
  }
  return graph;
}

}  // namespace

std::vector<std::size_t> disconnected_vertices(const GossipGraph& graph) {
  Arcs arcs(graph.size);
  for (const MixingRound& round : graph.rounds) {
    for (const Arc& arc : round.arcs) boost::add_edge(arc.from, arc.to, arcs);
  }
  return disconnected_from_first(arcs);
}

bool is_connected(const Topology& topology) {
  return disconnected_from_first(arcs_of(topology)).empty();
}

int diameter_of(const Topology& topology) {
  const Arcs graph = arcs_of(topology);
  const auto ranks = static_cast<std::size_t>(topology.size());
  int longest = 0;
  for (std::size_t start = 0; start < ranks; ++start) {
    std::vector<int> distance(ranks, 0);
    const auto distances = boost::make_iterator_property_map(distance.begin(), get(boost::vertex_index, graph));
    boost::breadth_first_search(
        graph, start,
        boost::visitor(boost::make_bfs_visitor(boost::record_distances(distances, boost::on_tree_edge()))));
    longest = std::max(longest, *std::max_element(distance.begin(), distance.end()));
  }
  return longest;
}

}  // namespace gossamer
