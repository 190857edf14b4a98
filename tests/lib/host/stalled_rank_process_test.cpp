// A rank stands still within a call. Another rank's call fails meanwhile, and that rank writes new values to its array.
#include <doctest/doctest.h>

#include <functional>
#include <span>

#include "tests/support/env_ranks.hpp"
#include "tests/support/team_world.hpp"

namespace gossamer::test::stalled_rank_process_test {
namespace {

constexpr std::size_t kCount = 30'000;

/// Runs `action` again and again while this thread waits in the library.
void while_waiting(std::function<void()> action) {
  static std::function<void()> own;
  own = std::move(action);
  goss_set_interrupt([] { return own(), 0; });
}

using Collective = std::function<goss_status(goss_comm*, goss_tensor*, float*)>;

/// What rank 1 gets of a call in which it stands still. Rank 0 has ones, and then thousands. A third rank dies as soon
/// as it has summed its share.
std::string outcome_of_stalled_rank(int ranks, const std::string& config, const Collective& call) {
  const Gate rewritten;
  const Gate returned;
  const auto outcomes = run_processes(ranks, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
    const CommHandle comm = meet(team, rank, config);
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
    void* memory = nullptr;
    ok(goss_alloc(comm.get(), kCount * sizeof(float), &memory), "goss_alloc");
    const std::span values(static_cast<float*>(memory), kCount);
    std::ranges::fill(values, 1);
    ok(call(comm.get(), tensor.get(), values.data()), "the first call");
    std::ranges::fill(values, 1);
    if (rank == 1) {
      while_waiting([&, has_stalled = false]() mutable {
        if (std::exchange(has_stalled, true)) return;
        team.barrier();
        rewritten.pass();
      });
      const goss_status status = call(comm.get(), tensor.get(), values.data());
      returned.open();
      return status != GOSS_OK ? goss_last_error() : sentence("GOSS_OK, with values up to ", std::ranges::max(values));
    }
    team.barrier();
    if (rank == 2) while_waiting([&] { values.back() == 1 ? void() : _exit(0); });
    const goss_status status = call(comm.get(), tensor.get(), values.data());
    std::ranges::fill(values, 1000);
    rewritten.open();
    returned.pass();
    return goss_status_string(status);
  });
  CHECK(outcomes[0].said != goss_status_string(GOSS_OK));
  CHECK(outcomes[1].in_time);
  return outcomes[1].said;
}

goss_status sum(goss_comm* /*comm*/, goss_tensor* tensor, float* values) {
  return goss_allreduce(tensor, values, GOSS_SUM);
}

goss_status broadcast(goss_comm* comm, goss_tensor* /*tensor*/, float* values) {
  return goss_comm_broadcast(comm, values, kCount * sizeof(float), 0);
}

}  // namespace

TEST_CASE("a stalled rank does not sum in place what another rank has written after its timeout") {
  const std::string said = outcome_of_stalled_rank(2, "timeout=2", sum);
  CHECK_MESSAGE(said.starts_with("rank 1 did not answer rank 0"), said);
}

TEST_CASE("a stalled rank does not sum in place what another rank has written after the death of a third rank") {
  for (const std::string policy : {"fail", "continue"}) {
    const std::string said = outcome_of_stalled_rank(3, "on_failure=" + policy, sum);
    CHECK_MESSAGE(said.starts_with("rank 2"), said);
  }
}

TEST_CASE("a stalled rank does not take what UCX reads from a rank that has failed") {
  const std::string said = outcome_of_stalled_rank(2, "timeout=2 transport=ucx:cma=on node=off", broadcast);
  CHECK_MESSAGE(said.starts_with("rank 1 did not answer rank 0"), said);
}

}  // namespace gossamer::test::stalled_rank_process_test
