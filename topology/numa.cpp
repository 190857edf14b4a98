#include "topology/numa.hpp"

#include <hwloc.h>

#include <algorithm>
#include <memory>

#include "base/error.hpp"

namespace gossamer {
namespace {

using TopologyHandle = std::unique_ptr<hwloc_topology, decltype(&hwloc_topology_destroy)>;
using BitmapHandle = std::unique_ptr<hwloc_bitmap_s, decltype(&hwloc_bitmap_free)>;

// Caches, cores and devices are filtered out to save time. Packages and groups must stay: a node has the cores of the
// object that it is attached to, which would otherwise be the whole machine. A cpuset may forbid the memory of a
// rank's own node, which then still orders the rank.
//
// hwloc's x86 backend is left out because it moves the calling thread over every core of the machine, which takes
// longest where all cores are busy; the operating system's own backend knows the NUMA nodes.
TopologyHandle load_numa_nodes() {
  hwloc_topology_t raw = nullptr;
  if (hwloc_topology_init(&raw) != 0) return {nullptr, hwloc_topology_destroy};
  TopologyHandle topology(raw, hwloc_topology_destroy);
  hwloc_topology_set_all_types_filter(raw, HWLOC_TYPE_FILTER_KEEP_NONE);
  hwloc_topology_set_type_filter(raw, HWLOC_OBJ_PACKAGE, HWLOC_TYPE_FILTER_KEEP_ALL);
  hwloc_topology_set_type_filter(raw, HWLOC_OBJ_GROUP, HWLOC_TYPE_FILTER_KEEP_STRUCTURE);
  hwloc_topology_set_flags(raw, HWLOC_TOPOLOGY_FLAG_INCLUDE_DISALLOWED);
  hwloc_topology_set_components(raw, HWLOC_TOPOLOGY_COMPONENTS_FLAG_BLACKLIST, "x86");
  if (hwloc_topology_load(raw) != 0) topology.reset();
  return topology;
}

/// Memory without cores of its own, such as HBM or CXL, is a further node with the same cores or with more cores.
std::vector<hwloc_obj_t> nearest_first(hwloc_topology_t topology) {
  std::vector<hwloc_obj_t> nodes;
  for (hwloc_obj_t node = nullptr;
       (node = hwloc_get_next_obj_by_type(topology, HWLOC_OBJ_NUMANODE, node)) != nullptr;) {
    nodes.push_back(node);
  }
  std::ranges::sort(nodes, {},
                    [](hwloc_obj_t node) { return std::pair(hwloc_bitmap_weight(node->cpuset), node->os_index); });
  return nodes;
}

}  // namespace

NumaNodes NumaNodes::find(const std::string& cores) {
  const TopologyHandle topology = load_numa_nodes();
  const BitmapHandle left(hwloc_bitmap_alloc(), hwloc_bitmap_free);
  if (!topology || !left) return {};
  const int failure = cores.empty() ? hwloc_get_cpubind(topology.get(), left.get(), HWLOC_CPUBIND_THREAD)
                                    : hwloc_bitmap_list_sscanf(left.get(), cores.c_str());
  if (failure != 0) return {};
  NumaNodes found;
  for (const hwloc_obj* const node : nearest_first(topology.get())) {
    ++found.count;
    if (hwloc_bitmap_intersects(node->cpuset, left.get()) == 0) continue;
    found.allowed.push_back(static_cast<int>(node->os_index));
    hwloc_bitmap_andnot(left.get(), left.get(), node->cpuset);
  }
  std::ranges::sort(found.allowed);
  return found;
}

std::string NumaNodes::describe() const {
  if (allowed.empty()) return "unknown";
  if (count == 1) return "1 node";
  return sentence(count, " nodes, and this process may run on node", allowed.size() > 1 ? "s " : " ",
                  join(allowed, " "));
}

}  // namespace gossamer
