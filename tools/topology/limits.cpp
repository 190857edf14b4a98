#include "tools/topology/limits.hpp"

#include "base/error.hpp"
#include "lib/engine/tag.hpp"
#include "tools/memory_limit.hpp"
#include "topology/gossip_graph.hpp"

namespace gossamer::tools {
namespace {

/// The mean number of a rank's neighbours, for the graphs that can be dense. It is 0 for the others.
double dense_degree(const Spec& spec, int ranks) {
  const TopologyEntry& entry = find_topology(spec.name);
  const auto options = [&] { return Options("topology " + spec.name, spec, entry.keys); };
  const auto degree = [&](std::string_view key) {
    const std::int64_t given = options().integer(key, 0, INT32_MAX);
    return given < ranks ? static_cast<double>(given) : 0;  // The graph itself refuses more.
  };
  if (spec.name == "barbell") return ranks / 2.0;
  if (spec.name == "erdos-renyi") return ranks * options().real("p", 0, 1);
  if (spec.name == "random-regular") return degree("degree");
  return spec.name == "small-world" ? degree("k") : 0;
}

}  // namespace

std::string obstacle_to_all_reduce(const Topology& topology) {
  for (const Dimension& dimension : topology.dimensions()) {
    if (dimension.size <= Tag::kMaxIndex) continue;
    return sentence("the dimension ", dimension.describe(), " is past the limit of ", Tag::kMaxIndex,
                    " ranks in an all-reduce; take a torus");
  }
  return "";
}

void expect_room_for_graph(const std::string& spec, int ranks) {
  constexpr double kBytesOfArc = sizeof(Arc) + 2 * sizeof(Edge);
  expect_memory(kBytesOfArc * ranks * dense_degree(Spec::parse(spec), ranks), 1,
                sentence(spec, " with --ranks ", ranks), "take fewer ranks, or a graph with fewer edges");
}

}  // namespace gossamer::tools
