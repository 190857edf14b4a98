// What a process can do that was forked from one with a communicator: nothing, and no harm. Ranks are processes.
#include <doctest/doctest.h>

#include "tests/support/team_world.hpp"

namespace gossamer::test::fork_process_test {
namespace {

constexpr std::size_t kCount = 1000;
constexpr int kChild = ForkedRanks::kMostRanks - 1;  // where a forked child leaves its id in ForkedRanks::pid

/// Forks a child that runs `body` and then, with `stays`, sleeps until it is killed. Returns its exit status.
int in_child(ForkedRanks& team, bool stays, const std::function<void()>& body) {
  const pid_t child = fork();
  if (child == 0) {
    int status = 0;
    try {
      body();
    } catch (const std::exception& error) {
      std::fprintf(stderr, "in the child: %s\n", error.what());
      status = 1;
    }
    team.pid[kChild] = getpid();
    if (!stays) _exit(status);
    for (;;) pause();
  }
  if (stays) {
    while (static_cast<volatile pid_t&>(team.pid[kChild]) == 0) std::this_thread::yield();
    return 0;
  }
  int status = 0;
  waitpid(child, &status, 0);
  return WEXITSTATUS(status);
}

}  // namespace

TEST_CASE("a forked child is refused in words, and its end changes nothing for the parent") {
  const auto outcomes = run_processes(3, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
    CommHandle comm = meet(team, rank, "timeout=10");
    TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
    std::vector<float> data(kCount, 1.0F);
    ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "before the fork");
    const int status = in_child(team, false, [&] {
      goss_tensor* another = nullptr;
      for (const goss_status refused :
           {goss_allreduce(tensor.get(), data.data(), GOSS_SUM), goss_barrier(comm.get()),
            goss_comm_allreduce(comm.get(), data.data(), data.data(), 1, GOSS_FLOAT32, GOSS_SUM, nullptr),
            goss_tensor_create(comm.get(), "v", GOSS_FLOAT32, 1, &kCount, nullptr, &another)}) {
        expect(refused == GOSS_ERR_ARGUMENT, "status ", static_cast<int>(refused));
        expect(std::string(goss_last_error()).find("forked") != std::string::npos, goss_last_error());
      }
      expect(goss_comm_rank(comm.get()) == rank && goss_comm_size(comm.get()) == 3, "rank and size have changed");
      tensor.reset();
      comm.reset();
    });
    expect(status == 0, "the child ended with status ", status);
    ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "after the fork");
    expect(data[0] == 9.0F, "the sum is ", data[0]);
    return "ok";
  });
  for (const Outcome& outcome : outcomes) {
    CHECK(outcome.in_time);
    CHECK(outcome.said == "ok");
  }
}

TEST_CASE("a death is noticed although a forked child lives on") {
  const auto outcomes = run_processes(3, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
    const CommHandle comm = meet(team, rank, "timeout=40");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
    std::vector<float> data(kCount, 1.0F);
    ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "before the fork");
    if (rank == 1) {
      in_child(team, true, [] {});
      kill(getpid(), SIGKILL);
    }
    const goss_status status = goss_allreduce(tensor.get(), data.data(), GOSS_SUM);
    const std::string words = goss_last_error();
    if (rank == 0) kill(team.pid[kChild], SIGKILL);
    return sentence(static_cast<int>(status), "|", words);
  });
  for (const int rank : {0, 2}) {
    const Outcome& outcome = outcomes[static_cast<std::size_t>(rank)];
    CHECK(outcome.in_time);
    INFO(outcome.said);
    CHECK(outcome.said.starts_with(sentence(static_cast<int>(GOSS_ERR_PEER), "|")));
    CHECK(outcome.said.find("rank 1") != std::string::npos);
  }
}

}  // namespace gossamer::test::fork_process_test
