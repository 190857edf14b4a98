#include "lib/gossip/stability.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <vector>

#include "base/philox.hpp"
#include "lib/gossip/methods/codec_loss.hpp"
#include "lib/gossip/registry.hpp"

namespace gossamer {
namespace {

/// How a round of a method pulls a rank towards its neighbours.
struct Pull {
  double step_size = 1;
  bool by_replicas = false;  ///< See NeighbourRounds.
};

/// One number on each rank, under gossip with push-sum weights and an outer optimiser. On a doubly stochastic graph
/// the weights stay 1.
class ScalarGossip {
 public:
  ScalarGossip(const OuterRule& rule, Pull pull, const Topology& graph)
      : rule_(rule), pull_(pull), graph_(graph.whole()), ranks_(static_cast<std::size_t>(graph.size())) {
    for (std::size_t i = 0; i < ranks_.size(); ++i) ranks_[i].model = to_unit(RandomStream{}.words(i)[0]);
  }

  /// Makes a round, and returns the sum of the squared distances from the mean.
  double mix(std::uint64_t round) {
    const std::vector<Rank> before = ranks_;
    double mean = 0;
    for (std::size_t i = 0; i < ranks_.size(); ++i) {
      const Neighbourhood around = graph_.at(static_cast<int>(i), round);
      Rank& own = ranks_[i];
      own.weight *= 1 - pull_.step_size * (1 - around.self_weight);
      double pull = 0;
      for (const Edge& edge : around.in) {
        const Rank& other = before[static_cast<std::size_t>(edge.rank)];
        const double share = pull_.step_size * edge.weight * other.weight;
        own.weight += share;
        pull += share * (pull_.by_replicas ? other.replica - own.replica : other.model - own.model);
      }
      const double move = pull / own.weight;
      own.replica = own.model + move;
      own.momentum = rule_.beta * own.momentum + move;
      own.model += rule_.alpha * (rule_.nesterov ? move + rule_.beta * own.momentum : own.momentum);
      mean += own.model / static_cast<double>(ranks_.size());
    }
    double squares = 0;
    for (Rank& each : ranks_) {
      each.model -= mean;
      each.replica -= mean;
      squares += each.model * each.model;
    }
    return squares;
  }

 private:
  struct Rank {
    double model = 0;
    double replica = 0;  // The last round has left this model, before the outer step.
    double momentum = 0;
    double weight = 1;
  };

  OuterRule rule_;
  Pull pull_;
  Topology graph_;
  std::vector<Rank> ranks_;
};

/// Graphs that are directed, or change, have no formula. The differences swing, so the largest of many rounds counts.
bool dies_away(const OuterRule& rule, Pull pull, const Topology& graph) {
  constexpr double kHuge = 1e100;
  constexpr double kRounding = 1e-24;
  const std::uint64_t rounds = std::max<std::uint64_t>(128, 4 * graph.period());
  ScalarGossip gossip(rule, pull, graph);
  std::array<double, 4> largest{};
  for (std::uint64_t round = 0; round < largest.size() * rounds; ++round) {
    const double squares = gossip.mix(round);
    if (!(squares < kHuge)) return false;
    largest[round / rounds] = std::max(largest[round / rounds], squares);
  }
  return largest[3] < std::max(largest[2], kRounding);
}

/// Whether differences between the ranks die away under the rule, if no codec loses anything. A step size that the
/// method measures counts as 1.
bool is_stable(const OuterRule& rule, std::string_view mixing, const Topology& graph) {
  const auto* const rounds = std::get_if<NeighbourRounds>(&find_gossip_method(mixing).kind);
  const Pull pull{step_size_of(mixing).value_or(1), rounds != nullptr && rounds->pulls_by_replicas};
  const std::optional<double> least = graph.least_eigenvalue();
  if (!least || pull.by_replicas) return dies_away(rule, pull, graph);
  // Along an eigenvector the rule is a momentum method on a parabola of curvature 1 − λ, with its known bound.
  const double curvature = pull.step_size * (1 - *least);
  return rule.alpha * curvature * (rule.nesterov ? 1 + 2 * rule.beta : 1) < 2 * (1 + rule.beta) - 1e-9;
}

/// The rule, lowered so that it amplifies a lasting move by at most `most`.
OuterRule amplifying_at_most(double most, OuterRule rule) noexcept {
  rule.alpha = std::min(rule.alpha, most);
  rule.beta = std::min(rule.beta, 1 - rule.alpha / most);
  return rule;
}

double most_amplification(std::string_view codec, const Shape& tensor) {
  return 1 / std::max(1 - contraction_of(codec, tensor, kTypicalStep), 1e-9);
}

}  // namespace

OuterRule stable_on(OuterRule rule, std::string_view mixing, const Topology& graph) {
  if (is_stable(rule, mixing, graph)) return rule;
  double most = std::min(rule.alpha / (1 - rule.beta), 100.0);
  do {
    most = std::sqrt(most);
  } while (most > 1.05 && !is_stable(amplifying_at_most(most, rule), mixing, graph));
  return amplifying_at_most(most > 1.05 ? std::sqrt(most) : 1, rule);  // At the bound the ranks would meet slowly.
}

OuterRule stable_between(const OuterRule& rule, std::string_view mixing, std::string_view codec, const Shape& tensor) {
  const auto* const rounds = std::get_if<NeighbourRounds>(&find_gossip_method(mixing).kind);
  if (rounds == nullptr) return rule;
  const bool delays_pull =
      rounds->delays_pull || (rounds->compresses && loses_more_than(0.05, codec, tensor, kTypicalStep));
  return delays_pull ? amplifying_at_most(rounds->delays_pull ? 1 : std::sqrt(most_amplification(codec, tensor)), rule)
                     : rule;
}

OuterRule stable_under(const OuterRule& rule, const std::string& codec, const Shape& tensor) {
  if (rule.is_adaptive || codec == "identity" || tensor.count() == 0) return rule;
  if (find_codec(Spec::parse(codec).name).needs_matrix || !make_codec(codec, tensor).error_feedback) return rule;
  const double most = most_amplification(codec, tensor);
  return rule.is_isotropic && most > 2 ? rule : amplifying_at_most(most, rule);
}

}  // namespace gossamer
