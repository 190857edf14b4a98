// Turns a gossip graph into the mixing matrix of each round, by rank, and checks the matrices.
#include <algorithm>
#include <cmath>
#include <numeric>
#include <optional>
#include <tuple>

#include "base/error.hpp"
#include "topology/gossip_graph.hpp"
#include "topology/topology.hpp"
#include "topology/weights.hpp"

namespace gossamer {
namespace {

constexpr double kRounding = 1e-9;  // by which a sum of weights may differ from 1: a file may give them with ten digits

// Sorts the arcs, and replaces arcs between the same vertices by one with the sum of their weights.
void sort_and_merge_arcs(GossipGraph& graph) {
  if (graph.rounds.empty()) graph.rounds.emplace_back();
  for (MixingRound& round : graph.rounds) {
    std::sort(round.arcs.begin(), round.arcs.end(),
              [](const Arc& a, const Arc& b) { return std::tie(a.to, a.from) < std::tie(b.to, b.from); });
    std::vector<Arc>& arcs = round.arcs;
    std::size_t merged = 0;
    for (const Arc arc : arcs) {
      if (merged > 0 && arcs[merged - 1].to == arc.to && arcs[merged - 1].from == arc.from) {
        arcs[merged - 1].weight += arc.weight;
      } else {
        arcs[merged++] = arc;
      }
    }
    arcs.resize(merged);
  }
}

std::uint64_t hash(std::uint64_t so_far, const void* data, std::size_t bytes) {
  return fnv1a(static_cast<const char*>(data), bytes, so_far);
}

std::uint64_t fingerprint_of(const GossipGraph& graph) {
  std::uint64_t sum = hash(graph.size, &graph.directed, sizeof graph.directed);
  for (const MixingRound& round : graph.rounds) {
    const std::size_t arcs = round.arcs.size();
    sum = hash(sum, &arcs, sizeof arcs);
    for (const Arc& arc : round.arcs) sum = hash(sum, &arc, sizeof arc);
    sum = hash(sum, round.self_weights.data(), round.self_weights.size() * sizeof(double));
  }
  return sum;
}

// Reads the row and the column of one rank after the other from a round's sorted arcs. The rows of all ranks together
// would take more memory than the arcs do.
class RowReader {
 public:
  RowReader(const MixingRound& round, std::span<const int> rank_of)
      : round_(round),
        rank_of_(rank_of),
        vertex_of_(rank_of.size()),
        first_in_(rank_of.size() + 1),
        first_out_(rank_of.size() + 1),
        by_sender_(round.arcs.size()) {
    for (std::size_t vertex = 0; vertex < rank_of.size(); ++vertex) {
      vertex_of_[static_cast<std::size_t>(rank_of[vertex])] = vertex;
    }
    for (const Arc& arc : round.arcs) {
      ++first_in_[arc.to + 1];
      ++first_out_[arc.from + 1];
    }
    std::partial_sum(first_in_.begin(), first_in_.end(), first_in_.begin());
    std::partial_sum(first_out_.begin(), first_out_.end(), first_out_.begin());
    std::vector<std::size_t> next = first_out_;
    for (std::size_t i = 0; i < round.arcs.size(); ++i) by_sender_[next[round.arcs[i].from]++] = i;
  }

  // Overwrites `around`, whose memory thereby serves all ranks.
  void read(int rank, Neighbourhood& around) const {
    const std::size_t vertex = vertex_of_[static_cast<std::size_t>(rank)];
    around.in.clear();
    around.out.clear();
    for (std::size_t i = first_in_[vertex]; i < first_in_[vertex + 1]; ++i) {
      around.in.push_back({rank_of_[round_.arcs[i].from], round_.arcs[i].weight});
    }
    for (std::size_t i = first_out_[vertex]; i < first_out_[vertex + 1]; ++i) {
      const Arc& arc = round_.arcs[by_sender_[i]];
      around.out.push_back({rank_of_[arc.to], arc.weight});
    }
    const auto ascending = [](const Edge& a, const Edge& b) { return a.rank < b.rank; };
    std::sort(around.in.begin(), around.in.end(), ascending);
    std::sort(around.out.begin(), around.out.end(), ascending);
    double rest = 1;
    for (const Edge& edge : around.in) rest -= edge.weight;
    around.self_weight = round_.self_weights.empty() ? rest : round_.self_weights[vertex];
  }

 private:
  const MixingRound& round_;
  std::span<const int> rank_of_;
  std::vector<std::size_t> vertex_of_;  // by rank
  std::vector<std::size_t> first_in_;   // by vertex: where the arcs to it begin in the round
  std::vector<std::size_t> first_out_;  // by vertex: where the arcs from it begin in by_sender_
  std::vector<std::size_t> by_sender_;  // the numbers of the arcs
};

std::optional<MatrixFacts::Line> if_unbalanced(int rank, double self_weight, std::span<const Edge> edges) {
  MatrixFacts::Line line{rank, self_weight};
  for (const Edge& edge : edges) line.sum += edge.weight;
  return std::abs(line.sum - 1) > kRounding ? std::optional(line) : std::nullopt;
}

bool is_symmetric(const Neighbourhood& around) {
  return std::equal(around.in.begin(), around.in.end(), around.out.begin(), around.out.end(),
                    [](const Edge& a, const Edge& b) { return a.rank == b.rank && a.weight == b.weight; });
}

// Ranks form a group if each takes a mean, and agrees with the lowest of them on the members. `lowest` is overwritten.
bool is_in_group(int rank, const Neighbourhood& around, const RowReader& rows, Neighbourhood& lowest) {
  if (!takes_mean(around)) return false;
  if (around.in.empty() || rank < around.in.front().rank) return true;
  rows.read(around.in.front().rank, lowest);
  // The lowest rank hears all other members. So does `rank`, whose list has the lowest rank in place of `rank`.
  const bool same_size = lowest.in.size() == around.in.size();
  const auto others = std::span(around.in).subspan(1);
  return same_size && std::erase_if(lowest.in, [rank](const Edge& edge) { return edge.rank == rank; }) == 1 &&
         std::ranges::equal(lowest.in, others, {}, &Edge::rank, &Edge::rank);
}

// Adds the next round to `matrices`.
void add_round(MixingMatrices& matrices, const MixingRound& round, std::span<const int> rank_of,
               std::optional<int> kept) {
  const RowReader rows(round, rank_of);
  const std::uint64_t number = matrices.rounds.size();
  std::vector<Neighbourhood>& kept_rows = matrices.rounds.emplace_back();
  MatrixFacts& facts = matrices.facts;
  Neighbourhood around;
  Neighbourhood lowest;
  for (int rank = 0; rank < static_cast<int>(rank_of.size()); ++rank) {
    rows.read(rank, around);
    if (kept.value_or(rank) == rank) kept_rows.push_back(around);
    facts.symmetric = facts.symmetric && is_symmetric(around);
    if (!facts.unbalanced_row) facts.unbalanced_row = if_unbalanced(rank, around.self_weight, around.in);
    if (!facts.unbalanced_column) facts.unbalanced_column = if_unbalanced(rank, around.self_weight, around.out);
    if (!facts.ungrouped && !is_in_group(rank, around, rows, lowest)) facts.ungrouped = MatrixFacts::Turn{rank, number};
  }
}

std::string list_ranks(std::span<const std::size_t> vertices, std::span<const int> rank_of) {
  constexpr std::size_t kShown = 8;
  const auto rank = [&](std::size_t vertex) { return rank_of[vertex]; };
  return (vertices.size() == 1 ? "rank " : "ranks ") + join_some(vertices, kShown, ", ", rank);
}

}  // namespace

bool takes_mean(const Neighbourhood& around) {
  const double share = 1 / static_cast<double>(around.in.size() + 1);
  return std::abs(around.self_weight - share) <= kRounding &&
         std::ranges::equal(around.in, around.out, {}, &Edge::rank, &Edge::rank) &&
         std::ranges::all_of(around.in, [&](const Edge& edge) { return std::abs(edge.weight - share) <= kRounding; });
}

MixingMatrices mixing_matrices(GossipGraph graph, std::span<const int> rank_of, std::string_view weights,
                               std::string_view spec, std::optional<int> kept) {
  sort_and_merge_arcs(graph);
  if (const std::vector<std::size_t> lost = disconnected_vertices(graph); !lost.empty()) {
    fail(Status::argument, "topology ", spec, " is not connected: ", list_ranks(lost, rank_of), " and rank ",
         rank_of[0], " cannot all hear from each other");
  }
  MixingMatrices matrices{.rounds = {}, .fingerprint = fingerprint_of(graph)};
  set_weights(graph, weights, spec);
  for (const MixingRound& round : graph.rounds) add_round(matrices, round, rank_of, kept);
  const std::optional<MatrixFacts::Line>& row = matrices.facts.unbalanced_row;
  const std::optional<MatrixFacts::Line>& column = matrices.facts.unbalanced_column;
  if (row && column) {
    fail(Status::argument, "topology ", spec, ": what rank ", row->rank, " takes in sums to ", row->sum,
         " and what rank ", column->rank, " gives sums to ", column->sum,
         "; of a mixing matrix all rows or all columns sum to 1");
  }
  return matrices;
}

}  // namespace gossamer
