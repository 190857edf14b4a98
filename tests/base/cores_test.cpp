// How many cores a process may use, as files of Linux say it. The formats: cgroups(7), proc(5), and the kernel's
// documentation of control groups.
#include "base/cores.hpp"

#include <doctest/doctest.h>
#include <sched.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <thread>
#include <vector>

namespace gossamer::cores_test {
namespace {

using Files = std::map<std::string, std::string>;

/// Runs `look` on a thread with `count` cores, or all that there are; returns what it returns.
Cores usable_with(int count, const std::string& root) {
  Cores found;
  std::thread([&] {
    cpu_set_t all;
    cpu_set_t some;
    sched_getaffinity(0, sizeof all, &all);
    CPU_ZERO(&some);
    for (int core = 0; core < CPU_SETSIZE && CPU_COUNT(&some) < count; ++core) {
      if (CPU_ISSET(core, &all)) CPU_SET(core, &some);
    }
    sched_setaffinity(0, sizeof some, &some);
    found = Cores::usable(root);
  }).join();
  return found;
}

/// A folder with these files, which goes with the object.
class Root {
 public:
  explicit Root(const Files& files)
      : path_(std::filesystem::temp_directory_path() / ("gossamer_cores." + std::to_string(getpid()))) {
    for (const auto& [name, text] : files) {
      const std::filesystem::path file = path_ / name;
      std::filesystem::create_directories(file.parent_path());
      std::ofstream(file) << text;
    }
  }
  ~Root() { std::filesystem::remove_all(path_); }
  Root(const Root&) = delete;
  Root& operator=(const Root&) = delete;
  [[nodiscard]] std::string path() const { return path_.string(); }

 private:
  std::filesystem::path path_;
};

constexpr const char* kVersion2 = "30 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n";
constexpr const char* kVersion1 =
    "33 32 0:30 / /sys/fs/cgroup/cpu,cpuacct rw,relatime shared:9 - cgroup cgroup rw,cpu,cpuacct\n"
    "35 32 0:32 / /sys/fs/cgroup/cpuset rw,relatime shared:11 - cgroup cgroup rw,cpuset\n";

}  // namespace

TEST_CASE("a quota of one core counts, whichever group on the way to the top has it") {
  const std::vector<Files> cases = {
      {{"proc/self/cgroup", "0::/job/step\n"},
       {"proc/self/mountinfo", kVersion2},
       {"sys/fs/cgroup/job/step/cpu.max", "100000 100000\n"}},
      {{"proc/self/cgroup", "0::/job/step\n"},
       {"proc/self/mountinfo", kVersion2},
       {"sys/fs/cgroup/job/cpu.max", "30000 20000\n"},
       {"sys/fs/cgroup/job/step/cpu.max", "max 100000\n"}},
      // In a container that sees only its own group, as the top.
      {{"proc/self/cgroup", "0::/\n"}, {"proc/self/mountinfo", kVersion2}, {"sys/fs/cgroup/cpu.max", "50000 100000\n"}},
      {{"proc/self/cgroup", "5:cpuset:/\n4:cpu,cpuacct:/docker/12ab\n0::/other\n"},
       {"proc/self/mountinfo",
        "33 32 0:30 /docker/12ab /sys/fs/cgroup/cpu,cpuacct ro - cgroup cgroup rw,cpu,cpuacct\n"},
       {"sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "100000\n"},
       {"sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "100000\n"}},
      {{"proc/self/cgroup", "4:cpu,cpuacct:/slurm/job\n"},
       {"proc/self/mountinfo", kVersion1},
       {"sys/fs/cgroup/cpu,cpuacct/slurm/job/cpu.cfs_quota_us", "100000\n"},
       {"sys/fs/cgroup/cpu,cpuacct/slurm/job/cpu.cfs_period_us", "100000\n"}},
  };
  for (const Files& files : cases) {
    CAPTURE(files.at("proc/self/cgroup"));
    const Root root(files);
    CHECK(Cores::usable(root.path()).count == 1);
  }
}

TEST_CASE("without a quota the affinity counts, and ranks with the same cores are of one pool") {
  const std::vector<Files> cases = {
      {},
      {{"proc/self/cgroup", "0::/job\n"}, {"proc/self/mountinfo", kVersion2}, {"sys/fs/cgroup/job/cpu.max", "max 1\n"}},
      {{"proc/self/cgroup", "4:cpu,cpuacct:/\n"},
       {"proc/self/mountinfo", kVersion1},
       {"sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "-1\n"},
       {"sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "100000\n"}}};
  for (const Files& files : cases) {
    const Root root(files);
    const Cores one = usable_with(1, root.path());
    CHECK(one.count == 1);
    CHECK(one.pool == usable_with(1, root.path()).pool);
    const Cores all = usable_with(CPU_SETSIZE, root.path());
    cpu_set_t own;
    REQUIRE(sched_getaffinity(0, sizeof own, &own) == 0);
    CHECK(all.count == static_cast<std::size_t>(CPU_COUNT(&own)));
    CHECK((all.pool == one.pool) == (all.count == 1));
  }
}

}  // namespace gossamer::cores_test
