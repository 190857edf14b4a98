#include "lib/host/host_tree.hpp"

#include <algorithm>

namespace gossamer {
namespace {

constexpr std::size_t kRanksOfLeaf = 8;
constexpr std::size_t kBranches = 4;

/// Cuts `places` into groups, whose first ranks become the parents of the others. Appends the first ranks to `firsts`.
void join(const std::vector<std::size_t>& places, std::size_t each, std::vector<std::size_t>& parents,
          std::vector<std::size_t>& firsts) {
  for (std::size_t i = 0; i < places.size(); ++i) {
    if (i % each == 0) firsts.push_back(places[i]);
    parents[places[i]] = firsts.back();
  }
}

/// By place. The root is its own parent.
std::vector<std::size_t> parents_in(const HostGroup& group) {
  std::vector<std::size_t> parents(group.ranks.size);
  std::vector<std::size_t> firsts;
  for (const std::vector<std::size_t>& cache : group.caches) join(cache, kRanksOfLeaf, parents, firsts);
  std::ranges::sort(firsts);
  while (firsts.size() > 1) {
    std::vector<std::size_t> above;
    join(firsts, kBranches, parents, above);
    firsts = std::move(above);
  }
  return parents;
}

}  // namespace

HostTree::HostTree(const HostGroup& group) {
  const std::vector<std::size_t> parents = parents_in(group);
  const std::size_t own = group.ranks.digit;
  if (own != 0) parent = parents[own];
  for (std::size_t place = 1; place < parents.size(); ++place) {
    if (parents[place] == own) children.push_back(place);
    if (parents[place] == parent) siblings.push_back(place);
  }
}

}  // namespace gossamer
