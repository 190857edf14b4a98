#include "base/cores.hpp"

#include <sched.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <limits>
#include <optional>
#include <string_view>
#include <vector>

#include "base/number.hpp"
#include "base/philox.hpp"
#include "base/text.hpp"

namespace gossamer {
namespace {

bool has_cpu(std::string_view controllers) {
  return std::ranges::count(split(controllers, ','), "cpu") > 0;
}

/// Where the hierarchy that limits processors is mounted, and this process' group in it.
struct Hierarchy {
  std::string mount;
  std::string group;  ///< below `mount`; empty, or from a slash on
  bool is_first_version = false;
};

/// The group of this process, as the hierarchy itself calls it.
std::optional<std::string> group_in(const std::string& root, bool first_version) {
  std::ifstream groups(root + "/proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {  // "4:cpu,cpuacct:/job", "0::/job"
    const std::size_t controllers = line.find(':') + 1;
    const std::size_t path = line.find(':', controllers) + 1;
    if (controllers == 0 || path == 0) continue;
    const std::string names = line.substr(controllers, path - 1 - controllers);
    if (first_version ? has_cpu(names) : names.empty()) return line.substr(path);
  }
  return std::nullopt;
}

std::vector<Hierarchy> hierarchies(const std::string& root) {
  std::vector<Hierarchy> found;
  std::ifstream mounts(root + "/proc/self/mountinfo");
  for (std::string line; std::getline(mounts, line);) {
    // "30 23 0:26 /job /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw"
    const std::vector<std::string_view> words = split(line, ' ');
    const auto dash = std::ranges::find(words, "-");
    if (words.size() < 6 || words.end() - dash < 3) continue;
    const bool first_version = dash[1] == "cgroup" && has_cpu(words.back());
    if (!first_version && dash[1] != "cgroup2") continue;
    std::string group = group_in(root, first_version).value_or("");
    const std::string_view top = words[3];  // a container may see only a part of the hierarchy, under its outer name
    if (top != "/") group = group.starts_with(top) ? group.substr(top.size()) : "";
    if (group == "/" || group.find("..") != std::string::npos) group.clear();
    found.push_back({root + std::string(words[4]), group, first_version});
  }
  return found;
}

/// Processors' worth of time that the group in `folder` gets; infinite without a quota.
double quota_of(const std::string& folder, bool first_version) {
  std::string quota;
  std::string period;
  if (first_version) {
    std::ifstream(folder + "/cpu.cfs_quota_us") >> quota;
    std::ifstream(folder + "/cpu.cfs_period_us") >> period;
  } else {
    std::ifstream(folder + "/cpu.max") >> quota >> period;
  }
  const double time = parse_number<double>(quota).value_or(-1);  // "max", "-1": none
  const double of = parse_number<double>(period).value_or(0);
  return time > 0 && of > 0 ? time / of : std::numeric_limits<double>::infinity();
}

/// Narrows `cores` to what this process' group and those above it allow.
void heed_quotas(Cores& cores, const Hierarchy& hierarchy) {
  for (std::string group = hierarchy.group;; group.resize(group.rfind('/'))) {
    const std::string folder = hierarchy.mount + group;
    const double quota = quota_of(folder, hierarchy.is_first_version);
    struct stat status {};
    if (quota < static_cast<double>(cores.count) && stat(folder.c_str(), &status) == 0) {
      cores.count = std::max<std::size_t>(static_cast<std::size_t>(quota), 1);
      cores.pool = fnv1a(reinterpret_cast<const char*>(&status.st_ino), sizeof status.st_ino);
    }
    if (group.rfind('/') == std::string::npos) return;
  }
}

}  // namespace

Cores Cores::usable(const std::string& root) {
  Cores cores;
  cpu_set_t own;
  if (sched_getaffinity(0, sizeof own, &own) == 0) {
    cores.count = static_cast<std::size_t>(CPU_COUNT(&own));
    cores.pool = fnv1a(reinterpret_cast<const char*>(&own), sizeof own);
  } else {  // more cores than fit the set
    cores.count = static_cast<std::size_t>(std::max(sysconf(_SC_NPROCESSORS_ONLN), 1L));
  }
  for (const Hierarchy& hierarchy : hierarchies(root)) heed_quotas(cores, hierarchy);
  return cores;
}

}  // namespace gossamer
