// Ranks of several users on one host, which may not open each other's memory.
#include <doctest/doctest.h>
#include <unistd.h>

#include "tests/support/skip.hpp"
#include "tests/support/team_world.hpp"

namespace gossamer::test::users_process_test {

TEST_CASE("ranks of two users on one host sum") {
  if (getuid() != 0) return test::skip("only root can change its user");
  const auto outcomes = run_processes(3, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
    if (rank == 1) expect(setuid(65534) == 0, "cannot be user 65534");
    const CommHandle comm = meet(team, rank, "timeout=20");
    float value = static_cast<float>(rank + 1);
    ok(goss_comm_allreduce(comm.get(), &value, &value, 1, GOSS_FLOAT32, GOSS_SUM, nullptr), "the sum");
    return sentence("sum ", value);
  });
  for (const Outcome& outcome : outcomes) {
    CHECK(outcome.in_time);
    CHECK(outcome.said == "sum 6");
  }
}

}  // namespace gossamer::test::users_process_test
