// Several groups under on_failure=shrink: in one process, in one program, and in several runs.
#include <doctest/doctest.h>

#include "base/token.hpp"
#include "tests/support/env_ranks.hpp"
#include "tests/support/world.hpp"

namespace gossamer::test::groups_process_test {
namespace {

CommHandle group_by_environment(const std::string& config) {
  goss_comm* comm = nullptr;
  ok(goss_comm_create_env(("on_failure=shrink patience=20 " + config).c_str(), &comm), "goss_comm_create_env");
  return CommHandle(comm);
}

/// "0:3": the number of a group's first step here, and its sum of `value`.
std::string first_step_of(goss_comm* comm, float value) {
  const TensorHandle tensor = make_tensor(comm, "w", {1}, "");
  goss_step step{};
  ok(goss_step_begin(comm, &step), "goss_step_begin");
  ok(goss_allreduce(tensor.get(), &value, GOSS_SUM), "goss_allreduce");
  ok(goss_step_end(comm), "goss_step_end");
  return sentence(step.number, ":", value, " ");
}

TEST_CASE("a process is in two groups at once, and in a third while another rank is still in the first") {
  const ReservedPort port;
  const auto outcomes = run_processes(2, kHangSeconds, [&](int rank, ForkedRanks&) {
    set_ranks(rank, 2, port);
    CommHandle first = group_by_environment("");
    const CommHandle second = group_by_environment("");
    std::string said = first_step_of(first.get(), 1);
    said += first_step_of(second.get(), 2);
    if (rank == 0) first.reset();
    return said + first_step_of(group_by_environment("").get(), 3);
  });
  check_all(outcomes, Status::ok, {"0:2 0:4 0:6"});
}

TEST_CASE("runs that the rendezvous tells apart found a group each, and a rank of a run returns to its own") {
  struct Case {
    std::array<const char*, 2> numbering;
    Variables common;
    const char* differs;
    std::array<std::string, 2> values;
  };
  const ReservedPort two(2);
  const std::array<std::string, 2> ports = {std::to_string(two.number(0)), std::to_string(two.number(1))};
  const std::pair<const char*, std::string> slurm = {"SLURM_JOB_ID", std::to_string(random_token())};
  const std::vector<Case> cases = {
      {{"RANK", "WORLD_SIZE"}, {}, "GOSSAMER_PORT", ports},
      // The second address is 127.0.0.1, too, but is taken for the name of another host.
      {{"RANK", "WORLD_SIZE"}, {slurm}, "MASTER_ADDR", {"127.0.0.1", "::ffff:127.0.0.1"}},
      {{"SLURM_PROCID", "SLURM_NTASKS"}, {slurm}, "SLURM_STEP_ID", {"0", "1"}},
      {{"OMPI_COMM_WORLD_RANK", "OMPI_COMM_WORLD_SIZE"}, {slurm}, "PMIX_NAMESPACE", {"a", "b"}}};
  for (const Case& each : cases) {
    INFO(each.differs);
    const ReservedPort port;
    // Processes 0 and 1 are the first run, 2 and 3 the second, and 4 is rank 1 of the second again.
    const auto outcomes = run_processes(5, kHangSeconds, [&](int process, ForkedRanks& team) {
      Variables variables = {{each.numbering[0], process == 4 ? "1" : std::to_string(process % 2)},
                             {each.numbering[1], "2"},
                             {"MASTER_ADDR", "127.0.0.1"},
                             {"MASTER_PORT", std::to_string(port)},
                             {each.differs, each.values[process < 2 ? 0 : 1]}};
      variables.insert(variables.end(), each.common.begin(), each.common.end());
      set_variables(variables);
      CommHandle comm;
      for (int turn = 0; turn < 3; ++turn) {
        if (turn == process / 2) comm = group_by_environment("timeout=20");
        team.barrier();
      }
      return sentence("of ", goss_comm_size(comm.get()));  // a newcomer is alone until its first step
    });
    for (std::size_t process = 0; process < 5; ++process) {
      check(outcomes[process], Status::ok, {process < 4 ? "of 2" : "of 1"});
    }
  }
}

TEST_CASE("beside the groups of two halves of a program, a newcomer joins neither, and another run founds none") {
  const std::string config = sentence("on_failure=shrink patience=20 meet=127.0.0.1 job=", random_token());
  std::array<ThreadGroup, 3> groups = {ThreadGroup(2), ThreadGroup(2), ThreadGroup(1)};
  std::array<CommHandle, 4> halves;
  run_ranks(4, [&](int rank) {
    const auto index = static_cast<std::size_t>(rank);
    halves[index] = make_comm(groups[index / 2], rank % 2, config);
  });
  goss_comm* newcomer = nullptr;
  CHECK(goss_comm_create_env(config.c_str(), &newcomer) == GOSS_ERR_MISMATCH);
  CHECK(std::string(goss_last_error()).find("give each group a job= of its own") != std::string::npos);
  CHECK(try_comm(groups[2], 0, config + " port=1") == GOSS_ERR_MISMATCH);
  CHECK(std::string(goss_last_error()).find("join it by goss_comm_create_env") != std::string::npos);
  run_ranks(4, [&](int rank) { halves[static_cast<std::size_t>(rank)].reset(); });
}

}  // namespace
}  // namespace gossamer::test::groups_process_test
