#include <sched.h>
#include <sys/stat.h>

#include <algorithm>
#include <set>

#include "base/error.hpp"
#include "base/host_name.hpp"
#include "base/number.hpp"
#include "base/philox.hpp"
#include "base/text.hpp"
#include "topology/numa.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

std::string network_namespace() {
  struct stat status {};
  return stat("/proc/self/ns/net", &status) == 0 ? std::to_string(status.st_ino) : std::string();
}

// The boot id tells machines apart whatever their names are. The network namespace separates containers, and the
// emulated hosts of a single machine, that must talk through the network as if they were far apart.
std::uint64_t host_identity() {
  const std::string identity =
      first_line("/proc/sys/kernel/random/boot_id") + '\n' + network_namespace() + '\n' + host_name();
  return fnv1a(identity.data(), identity.size());
}

/// Whether this thread may run only on `cores`, which is a list such as "0-7,64-71".
bool is_bound_to(const std::string& cores) {
  cpu_set_t allowed;
  if (::sched_getaffinity(0, sizeof allowed, &allowed) != 0) return true;
  for (const std::string_view range : split(cores, ',')) {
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
    const std::string sharing = first_line(sentence(caches, index, "/shared_cpu_list"));
    if (sharing.empty()) break;
    cores = sharing;
  }
  if (!cores.empty() && !is_bound_to(cores)) return Place::kAnyCache;
  return parse_number<int>(std::string_view(cores).substr(0, cores.find_first_of(",-"))).value_or(0);
}

}  // namespace

Place this_place() {
  return {host_identity(), NumaNodes::find().own(), last_level_cache()};
}

bool are_on_one_host(std::span<const Place> places) noexcept {
  return !places.empty() &&
         std::ranges::all_of(places, [&](const Place& place) { return place.host == places.front().host; });
}

std::size_t count_hosts(std::span<const Place> places) {
  std::set<std::uint64_t> hosts;
  for (const Place& place : places) hosts.insert(place.host);
  return hosts.size();
}

}  // namespace gossamer
