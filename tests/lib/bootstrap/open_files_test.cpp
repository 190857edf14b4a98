// More connections than the soft limit of open files allows.
#include <doctest/doctest.h>
#include <sys/resource.h>
#include <unistd.h>

#include "tests/support/env_ranks.hpp"

namespace gossamer::test::open_files_test {
namespace {

/// Lets this process open only `more` files beyond those that it has; with `strictly` it cannot change that.
void limit_files(rlim_t more, bool strictly) {
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  limit.rlim_cur = static_cast<rlim_t>(dup(0)) + more;
  if (strictly) limit.rlim_max = limit.rlim_cur;
  if (setrlimit(RLIMIT_NOFILE, &limit) != 0) fail(Status::system, "no limit");
}

}  // namespace

TEST_CASE("rank 0 raises its soft limit of open files to what its connections need") {
  const ReservedPort port;
  const auto outcomes = run_processes(12, kHangSeconds, [&](int rank, ForkedRanks&) {
    if (rank == 0) limit_files(6, false);
    set_ranks(rank, 12, port);
    return meet(10);
  });
  check_all(outcomes, Status::ok, {"ok"});
}

TEST_CASE("where the limit cannot be raised, the sentence has ulimit -n and the number that is needed") {
  const ReservedPort port;
  const auto outcomes = run_processes(1, kHangSeconds, [&](int rank, ForkedRanks&) {
    limit_files(6, true);
    set_ranks(rank, 12, port);
    return meet(1);
  });
  check_all(outcomes, Status::system, {"rank 0 of 12 needs ", "ulimit -n "});
}

}  // namespace gossamer::test::open_files_test
