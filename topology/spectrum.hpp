#pragma once

#include <optional>
#include <span>
#include <vector>

#include "topology/gossip_graph.hpp"

namespace gossamer {

/// The second smallest and the largest eigenvalue of the Laplacian L = D − A of a connected undirected graph. The
/// smallest one is 0.
struct LaplacianRange {
  double second = 0;
  double largest = 0;

  /// The constant a for which I − a·L contracts fastest; 0 for one vertex.
  [[nodiscard]] double best_weight() const noexcept { return largest == 0 ? 0 : 2 / (second + largest); }
  /// The spectral gap of I − weight·L.
  [[nodiscard]] double gap(double weight) const noexcept;
};

/// Of a product of rings and complete graphs, in closed form.
LaplacianRange laplacian_range(std::span<const Dimension> dimensions);
/// Above so many vertices the eigensolver of laplacian_range() is too slow.
constexpr std::size_t kMostLaplacianVertices = 2048;
/// Of the graph's first round, by an eigensolver.
LaplacianRange laplacian_range(const GossipGraph& graph);

/// Topology::spectral_gap() of a gossip graph, whose `rounds` are indexed by round and rank. `row_stochastic` true: the
/// rows of every round's mixing matrix sum to 1; false: its columns do.
double gossip_spectral_gap(const std::vector<std::vector<Neighbourhood>>& rounds, bool row_stochastic, bool symmetric);
/// The smallest eigenvalue of a symmetric mixing matrix; nothing above 1024 ranks.
std::optional<double> least_eigenvalue(const std::vector<Neighbourhood>& round);

}  // namespace gossamer
