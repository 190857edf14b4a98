#include <hwloc.h>
#include <sched.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <fstream>
#include <memory>
#include <sstream>

#include "base/error.hpp"
#include "base/number.hpp"
#include "base/philox.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

std::string first_line(const char* path) {
  std::ifstream file(path);
  std::string line;
  std::getline(file, line);
  return line;
}

std::string network_namespace() {
  struct stat status {};
  return stat("/proc/self/ns/net", &status) == 0 ? std::to_string(status.st_ino) : std::string();
}

std::string hostname() {
  std::array<char, 256> name{};
  return gethostname(name.data(), name.size() - 1) == 0 ? std::string(name.data()) : std::string();
}

// The boot id tells machines apart whatever their names are. The network namespace separates containers, and the
// emulated hosts of a single machine, that must talk through the network as if they were far apart.
std::uint64_t host_identity() {
  const std::string identity =
      first_line("/proc/sys/kernel/random/boot_id") + '\n' + network_namespace() + '\n' + hostname();
  return fnv1a(identity.data(), identity.size());
}

using TopologyHandle = std::unique_ptr<hwloc_topology, decltype(&hwloc_topology_destroy)>;
using BitmapHandle = std::unique_ptr<hwloc_bitmap_s, decltype(&hwloc_bitmap_free)>;

// Processing units and NUMA nodes are always discovered; everything else (caches, cores, devices) is filtered out to
// save time. hwloc's x86 backend is left out because it moves the calling thread over every core of the machine, which
// takes longest where all cores are busy; the operating system's own backend knows the NUMA nodes.
TopologyHandle load_numa_nodes() {
  hwloc_topology_t raw = nullptr;
  if (hwloc_topology_init(&raw) != 0) return {nullptr, hwloc_topology_destroy};
  TopologyHandle topology(raw, hwloc_topology_destroy);
  hwloc_topology_set_all_types_filter(raw, HWLOC_TYPE_FILTER_KEEP_NONE);
  hwloc_topology_set_components(raw, HWLOC_TOPOLOGY_COMPONENTS_FLAG_BLACKLIST, "x86");
  if (hwloc_topology_load(raw) != 0) topology.reset();
  return topology;
}

int numa_node() {
  const TopologyHandle topology = load_numa_nodes();
  const BitmapHandle cpus(hwloc_bitmap_alloc(), hwloc_bitmap_free);
  const BitmapHandle nodes(hwloc_bitmap_alloc(), hwloc_bitmap_free);
  if (!topology || !cpus || !nodes) return 0;
  // Where the thread last ran lies within its binding, so this serves bound and unbound threads alike.
  if (hwloc_get_last_cpu_location(topology.get(), cpus.get(), HWLOC_CPUBIND_THREAD) != 0) return 0;
  hwloc_cpuset_to_nodeset(topology.get(), cpus.get(), nodes.get());
  const int node = hwloc_bitmap_first(nodes.get());
  return node < 0 ? 0 : node;
}

/// Whether this thread may run only on `cores`, which is a list such as "0-7,64-71".
bool is_bound_to(const std::string& cores) {
  cpu_set_t allowed;
  if (::sched_getaffinity(0, sizeof allowed, &allowed) != 0) return true;
  std::istringstream list(cores);
  for (std::string range; std::getline(list, range, ',');) {
    const std::size_t dash = range.find('-');
    const auto first = parse_number<unsigned>(range.substr(0, dash)).value_or(0);
    const auto last = dash == std::string::npos ? first : parse_number<unsigned>(range.substr(dash + 1)).value_or(0);
    for (unsigned core = first; core <= last; ++core) CPU_CLR(core, &allowed);
  }
  return CPU_COUNT(&allowed) == 0;
}

/// See Place::cache. Linux says it within microseconds; hwloc would look at every core.
int last_level_cache() {
  const std::string caches = sentence("/sys/devices/system/cpu/cpu", ::sched_getcpu(), "/cache/index");
  std::string cores;  // "0-7,64-71"
  for (int index = 0;; ++index) {
    const std::string sharing = first_line(sentence(caches, index, "/shared_cpu_list").c_str());
    if (sharing.empty()) break;
    cores = sharing;
  }
  if (!cores.empty() && !is_bound_to(cores)) return Place::kAnyCache;
  return parse_number<int>(std::string_view(cores).substr(0, cores.find_first_of(",-"))).value_or(0);
}

}  // namespace

Place this_place() {
  return {host_identity(), numa_node(), last_level_cache()};
}

}  // namespace gossamer
