// threads=auto: the helpers of a rank are those of the cores that it may use, shared among the host's ranks.
#include <doctest/doctest.h>
#include <sched.h>

#include <filesystem>

#include "base/cores.hpp"
#include "tests/support/team_world.hpp"

namespace gossamer::test::cores_process_test {
namespace {

std::size_t count_threads() {
  const std::filesystem::directory_iterator threads("/proc/self/task");
  return static_cast<std::size_t>(std::distance(begin(threads), end(threads)));
}

void use_first_core_only() {
  cpu_set_t cores;
  sched_getaffinity(0, sizeof cores, &cores);
  int first = 0;
  while (!CPU_ISSET(first, &cores)) ++first;
  CPU_ZERO(&cores);
  CPU_SET(first, &cores);
  sched_setaffinity(0, sizeof cores, &cores);
}

}  // namespace

TEST_CASE("as many threads compress as a rank has cores for itself") {
  const int usable = static_cast<int>(Cores::usable().count);  // this machine may have a quota
  for (const int ranks : {1, 2}) {
    for (const bool bound : {false, true}) {
      const std::size_t expected = static_cast<std::size_t>(std::clamp((bound ? 1 : usable) / ranks, 1, 8));
      CAPTURE(ranks);
      CAPTURE(bound);
      const auto outcomes = run_processes(ranks, kHangSeconds, [&](int rank, ForkedRanks& team) {
        if (bound) use_first_core_only();
        std::size_t threads = 0;
        for (const char* const config : {"threads=1", ""}) {
          const CommHandle comm = meet(team, rank, config);
          threads = count_threads() - threads;
        }
        return std::to_string(threads + 1);
      });
      for (const Outcome& outcome : outcomes) CHECK(outcome.said == std::to_string(expected));
    }
  }
}

}  // namespace gossamer::test::cores_process_test
