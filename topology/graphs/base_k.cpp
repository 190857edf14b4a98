// The Base-(k+1) graph: Takezawa, Sato, Bao, Niwa, Yamada, "Beyond exponential graph: communication-efficient
// topologies for decentralized learning via finite-time convergence", NeurIPS 2023.
//
// The paper has three constructions, each built on the one before:
//   1. Hyper-hypercube graph, where no prime factor of n exceeds k + 1: averages over one factor after the other, which
//      makes all nodes equal.
//   2. Simple Base-(k+1) graph, for any n: writes n in base k + 1 and divides the nodes into one part for each digit.
//      Each part averages by itself, and then the parts average with each other.
//   3. Base-(k+1) graph: splits off the factor of n whose primes are at most k + 1. Groups as large as the other factor
//      use (2), and then (1) averages across the groups, unless (2) alone takes fewer rounds.
#include <algorithm>
#include <array>

#include "topology/gossip_graph.hpp"
#include "topology/shape.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

constexpr std::array kBaseKKeys = {
    Key{"k", "1", "the most neighbours that a rank has in a round. An integer from 1"},
};

using Nodes = std::span<const std::size_t>;
using Rounds = std::vector<MixingRound>;

bool is_smooth(std::size_t number, std::size_t limit) {
  const std::vector<std::size_t> primes = prime_factors(number);
  return primes.empty() || primes.back() <= limit;
}

// The fewest factors of at most `limit` whose product is `number`. No prime factor of `number` exceeds `limit`.
std::vector<std::size_t> fewest_factors(std::size_t number, std::size_t limit) {
  if (number == 1) return {};
  if (number <= limit) return {number};
  std::vector<std::size_t> best;
  for (std::size_t factor = limit; factor > 1; --factor) {
    if (number % factor != 0) continue;
    std::vector<std::size_t> rest = fewest_factors(number / factor, std::min(limit, factor));
    if (rest.empty() || (!best.empty() && rest.size() + 1 >= best.size())) continue;
    rest.push_back(factor);
    best = std::move(rest);
  }
  return best;
}

Rounds hyper_hypercube(Nodes nodes, std::size_t k_plus_1) {
  return average_by_digits(nodes, fewest_factors(nodes.size(), k_plus_1));
}

void append(MixingRound& round, const MixingRound& more) {
  round.arcs.insert(round.arcs.end(), more.arcs.begin(), more.arcs.end());
}

// The nodes for one digit of n in base k + 1. A digit a at place p stands for a blocks of (k + 1)^p nodes: V_l and
// V_{l,1} … V_{l,a} in the paper.
struct Part {
  Nodes nodes;
  std::vector<Nodes> blocks;
  std::size_t following = 0;           // nodes of this part and all after it
  Rounds whole;                        // make all nodes of the part equal
  std::vector<Rounds> block_by_block;  // make the nodes of each block equal
};

std::vector<Part> parts_of(Nodes nodes, std::size_t k_plus_1) {
  std::size_t power = 1;
  while (power <= nodes.size() / k_plus_1) power *= k_plus_1;
  std::vector<Part> parts;
  for (std::size_t first = 0; first < nodes.size(); power /= k_plus_1) {
    const std::size_t digit = (nodes.size() - first) / power;
    if (digit == 0) continue;
    Part part{nodes.subspan(first, digit * power), {}, nodes.size() - first, {}, {}};
    part.whole = hyper_hypercube(part.nodes, k_plus_1);
    for (std::size_t block = 0; block < digit; ++block) {
      part.blocks.push_back(part.nodes.subspan(block * power, power));
      part.block_by_block.push_back(hyper_hypercube(part.blocks.back(), k_plus_1));
    }
    first += digit * power;
    parts.push_back(std::move(part));
  }
  return parts;
}

// The first of `parts` exchanges with all later ones. Each node of a later part meets one node of every block of the
// first part, and gets the mean of all parts. The later parts together are smaller than a block of the first, so that
// there are enough partners; nodes of the first part without a partner average among themselves.
void exchange(MixingRound& round, std::span<const Part> parts, std::size_t k_plus_1) {
  const Part& part = parts.front();
  const double share = static_cast<double>(part.nodes.size()) / static_cast<double>(part.following);
  std::size_t met = 0;
  for (const Part& later : parts.subspan(1)) {
    for (const std::size_t node : later.nodes) {
      for (const Nodes block : part.blocks) {
        link(round, node, block[met], share / static_cast<double>(part.blocks.size()));
      }
      ++met;
    }
  }
  std::vector<std::size_t> idle;
  for (const Nodes block : part.blocks) idle.insert(idle.end(), block.begin() + static_cast<long>(met), block.end());
  for (std::size_t first = 0; first < idle.size(); first += k_plus_1) {
    average(round, Nodes(idle).subspan(first, std::min(k_plus_1, idle.size() - first)));
  }
}

Rounds simple_base_k(Nodes nodes, std::size_t k_plus_1) {
  if (is_smooth(nodes.size(), k_plus_1)) return hyper_hypercube(nodes, k_plus_1);
  const std::vector<Part> parts = parts_of(nodes, k_plus_1);
  const std::size_t own_rounds = parts.front().whole.size();  // rounds in which each part averages by itself
  Rounds rounds(own_rounds + 1 + parts.front().block_by_block.front().size());
  for (std::size_t t = 0; t < rounds.size(); ++t) {
    for (std::size_t i = 0; i < parts.size(); ++i) {
      const Part& part = parts[i];
      if (t < own_rounds) {
        if (!part.whole.empty()) append(rounds[t], part.whole[t % part.whole.size()]);
        continue;
      }
      // In round own_rounds + i part i exchanges with the later parts. That makes its blocks alike, but not the nodes
      // of a block, which average in the rounds after.
      const bool last = i + 1 == parts.size();
      if (t == own_rounds + i && !last) exchange(rounds[t], std::span(parts).subspan(i), k_plus_1);
      const std::size_t begin = own_rounds + i + (last ? 0 : 1);
      for (const Rounds& block : part.block_by_block) {
        if (t >= begin && !block.empty()) append(rounds[t], block[(t - begin) % block.size()]);
      }
    }
  }
  return rounds;
}

Rounds base_k_rounds(Nodes nodes, std::size_t k_plus_1) {
  Rounds simple = simple_base_k(nodes, k_plus_1);
  std::size_t smooth = 1;
  for (const std::size_t prime : prime_factors(nodes.size())) smooth *= prime <= k_plus_1 ? prime : 1;
  const std::size_t rough = nodes.size() / smooth;
  if (smooth == 1 || rough == 1) return simple;
  Rounds rounds;
  for (std::size_t group = 0; group < smooth; ++group) {
    const Rounds each = simple_base_k(nodes.subspan(group * rough, rough), k_plus_1);
    rounds.resize(each.size());
    for (std::size_t t = 0; t < each.size(); ++t) append(rounds[t], each[t]);
  }
  Rounds across;
  for (std::size_t member = 0; member < rough; ++member) {
    std::vector<std::size_t> transversal(smooth);
    for (std::size_t group = 0; group < smooth; ++group) transversal[group] = nodes[group * rough + member];
    const Rounds each = hyper_hypercube(transversal, k_plus_1);
    across.resize(each.size());
    for (std::size_t t = 0; t < each.size(); ++t) append(across[t], each[t]);
  }
  rounds.insert(rounds.end(), across.begin(), across.end());
  return simple.size() < rounds.size() ? simple : rounds;
}

GossipGraph base_k_graph(const Options& options, const Layout& layout) {
  const auto k = static_cast<std::size_t>(options.integer("k", 1, 1 << 20));
  return {.size = layout.size, .rounds = base_k_rounds(all_places(layout.size), k + 1), .weighted = true};
}

}  // namespace

TopologyEntry base_k_entry() noexcept {
  return {.name = "base",
          .summary =
              "gossip with at most k neighbours in a round. For any n, the mean is exact after at most 2 log n / "
              "log(k+1) + 2 rounds",
          .form = "base[:k=K]",
          .keys = kBaseKKeys,
          .make = base_k_graph};
}

}  // namespace gossamer
