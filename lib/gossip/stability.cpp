#include "lib/gossip/stability.hpp"

#include <algorithm>
#include <array>
#include <vector>

#include "base/philox.hpp"
#include "lib/gossip/methods/codec_loss.hpp"
#include "lib/gossip/registry.hpp"

namespace gossamer {
namespace {

/// One number on each rank, under gossip with push-sum weights and an outer optimiser. On a doubly stochastic graph
/// the weights stay 1.
class ScalarGossip {
 public:
  ScalarGossip(const OuterRule& rule, double step_size, const Topology& graph)
      : rule_(rule), step_size_(step_size), graph_(graph.whole()), ranks_(static_cast<std::size_t>(graph.size())) {
    for (std::size_t i = 0; i < ranks_.size(); ++i) ranks_[i].model = to_unit(RandomStream{}.words(i)[0]);
  }

  /// Makes a round, and returns the sum of the squared distances from the mean.
  double mix(std::uint64_t round) {
    const std::vector<Rank> before = ranks_;
    double mean = 0;
    for (std::size_t i = 0; i < ranks_.size(); ++i) {
      const Neighbourhood around = graph_.at(static_cast<int>(i), round);
      Rank& own = ranks_[i];
      own.weight *= 1 - step_size_ * (1 - around.self_weight);
      double pull = 0;
      for (const Edge& edge : around.in) {
        const Rank& other = before[static_cast<std::size_t>(edge.rank)];
        const double share = step_size_ * edge.weight * other.weight;
        own.weight += share;
        pull += share * (other.model - own.model);
      }
      const double move = pull / own.weight;
      own.momentum = rule_.beta * own.momentum + move;
      own.model += rule_.alpha * (rule_.nesterov ? move + rule_.beta * own.momentum : own.momentum);
      mean += own.model / static_cast<double>(ranks_.size());
    }
    double squares = 0;
    for (Rank& each : ranks_) {
      each.model -= mean;
      squares += each.model * each.model;
    }
    return squares;
  }

 private:
  struct Rank {
    double model = 0;
    double momentum = 0;
    double weight = 1;
  };

  OuterRule rule_;
  double step_size_;
  Topology graph_;
  std::vector<Rank> ranks_;
};

/// Graphs that are directed, or change, have no formula. The differences swing, so the largest of many rounds counts.
bool dies_away(const OuterRule& rule, double step_size, const Topology& graph) {
  constexpr double kHuge = 1e100;
  constexpr double kRounding = 1e-24;
  const std::uint64_t rounds = std::max<std::uint64_t>(128, 4 * graph.period());
  ScalarGossip gossip(rule, step_size, graph);
  std::array<double, 4> largest{};
  for (std::uint64_t round = 0; round < largest.size() * rounds; ++round) {
    const double squares = gossip.mix(round);
    if (!(squares < kHuge)) return false;
    largest[round / rounds] = std::max(largest[round / rounds], squares);
  }
  return largest[3] < std::max(largest[2], kRounding);
}

}  // namespace

bool is_stable(const OuterRule& rule, std::string_view mixing, const Topology& graph) {
  const double step_size = step_size_of(mixing).value_or(1);
  const std::optional<double> least = graph.least_eigenvalue();
  if (!least) return dies_away(rule, step_size, graph);
  // Along an eigenvector the rule is a momentum method on a parabola of curvature 1 − λ, with its known bound.
  const double curvature = step_size * (1 - *least);
  return rule.alpha * curvature * (rule.nesterov ? 1 + 2 * rule.beta : 1) < 2 * (1 + rule.beta) - 1e-9;
}

bool delays_pull(std::string_view mixing, std::string_view codec, const Shape& tensor) {
  const auto* const rounds = std::get_if<NeighbourRounds>(&find_gossip_method(mixing).kind);
  if (rounds == nullptr) return false;
  return rounds->delays_pull || (rounds->compresses && is_coarse(codec, tensor, kTypicalStep));
}

std::string_view automatic_outer(const GossipChoice& choice, std::string_view codec, const Topology& graph) {
  constexpr std::string_view kMomentum = kDefaultOuters.front();
  const Shape typical{DType::float32, {128, 128}};
  if (choice.every == 1 || choice.late > 0 || delays_pull(choice.mixing, codec, typical)) return "none";
  return is_stable(*outer_rule(kMomentum, graph.size()), choice.mixing, graph) ? kMomentum : "none";
}

}  // namespace gossamer
