#include <algorithm>
#include <array>
#include <numeric>

#include "base/error.hpp"
#include "topology/gossip_graph.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

constexpr std::array kHierarchicalKeys = {
    Key{"local", "0",
        "the ranks of an inner ring: a divisor of the number of ranks. 0: the ranks of a host, of which all hosts must "
        "have equally many"},
    Key{"inside", "ring", "how the ranks of an inner ring sum: ring, or nccl for data on GPUs"},
};

[[noreturn]] void refuse_uneven(const Layout& layout) {
  constexpr std::size_t kShownHosts = 8;
  std::string counts = join(layout.ranks_per_host.first(std::min(layout.ranks_per_host.size(), kShownHosts)));
  if (layout.ranks_per_host.size() > kShownHosts) counts += ", ...";
  fail(Status::argument, "topology ", layout.spec, " needs as many ranks on each host, but the ",
       layout.ranks_per_host.size(), " hosts have ", counts, "; hierarchical:local=K makes groups of K ranks, where K ",
       "divides ", layout.size);
}

ProductGraph hierarchical(const Options& options, const Layout& layout) {
  auto local = static_cast<std::size_t>(options.integer("local", 0, INT32_MAX));
  if (layout.may_resize) {
    if (local == 0) {
      for (const std::size_t count : layout.ranks_per_host) local = std::gcd(local, count);
    }
    for (local = std::min(local, layout.size); layout.size % local != 0;) --local;
  }
  if (local == 0) {
    local = layout.ranks_per_host.front();
    const auto differs = [local](std::size_t count) { return count != local; };
    if (std::any_of(layout.ranks_per_host.begin(), layout.ranks_per_host.end(), differs)) refuse_uneven(layout);
  }
  if (layout.size % local != 0) {
    fail(Status::argument, "topology ", layout.spec, ": ", layout.size, " ranks do not make groups of ", local);
  }
  const auto inside = static_cast<SummedBy>(options.choice("inside", {"ring", "nccl"}));
  const Dimension group{.size = local, .direct = inside != SummedBy::messages, .summed_by = inside};
  return {.dimensions = {group, {.size = layout.size / local}}};
}

}  // namespace

TopologyEntry hierarchical_entry() noexcept {
  return {.name = "hierarchical",
          .summary = "a ring within each host, and rings across hosts: a torus that takes its shape from the hosts",
          .form = "hierarchical[:local=K,inside=nccl]",
          .keys = kHierarchicalKeys,
          .make = hierarchical};
}

}  // namespace gossamer
