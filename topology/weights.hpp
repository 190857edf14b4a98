#pragma once

#include <string_view>

#include "topology/gossip_graph.hpp"

namespace gossamer {

/// Throws `argument` unless `rule` is one of the rules that turn a graph into a mixing matrix. d_i is the degree of
/// vertex i without its loop:
///
///   auto         given if the graph has weights; metropolis if undirected; uniform if directed and all degrees are
///                equal; otherwise out-uniform
///   metropolis   w_ij = 1 / (1 + max(d_i, d_j)): symmetric. Xiao, Boyd, Kim, J. Parallel Distrib. Comput. 67, 2007
///   uniform      w_ij = 1 / (1 + indegree_i): rows sum to 1
///   out-uniform  w_ij = 1 / (1 + outdegree_j): columns sum to 1, as push-sum wants
///   max-degree   w_ij = 1 / (1 + largest degree)
///   laplacian    I − 2 / (λ_max + λ_2) · L, the best of all constant weights: symmetric, w_ii may be negative.
///                Xiao, Boyd, Systems & Control Letters 53, 2004
///   lazy         (I + W) / 2, where W is the matrix of auto: if symmetric, it has no negative eigenvalue
///   given        the weights that come with the graph
void check_weight_rule(std::string_view rule);

/// Refuses the rule `given` for a graph without weights.
[[noreturn]] void refuse_given(std::string_view spec);

/// Sets the weights of the graph's arcs. Throws `argument` where the rule does not fit: metropolis and laplacian for a
/// directed graph, any rule but auto and given for a graph of several rounds, given for a graph without weights.
void set_weights(GossipGraph& graph, std::string_view rule, std::string_view spec);

}  // namespace gossamer
