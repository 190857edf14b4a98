// A living rank is waited for, and ranks that wait for each other in different calls fail within seconds.
#include <doctest/doctest.h>

#include <future>

#include "lib/config/config.hpp"
#include "tests/support/call_programs.hpp"
#include "tests/support/library_cases.hpp"
#include "tests/support/team_world.hpp"

namespace gossamer::test::deadlock_test {
namespace {

constexpr auto kLongerThanCheck = std::chrono::seconds(3);

std::string said(goss_status status) {
  return status == GOSS_OK ? "ok" : sentence(status == GOSS_ERR_MISMATCH ? "mismatch: " : "other: ", goss_last_error());
}

/// Runs `body` on ranks that are processes, and checks that all say these words.
void check_all_say(int ranks, const std::string& config, const std::string& words,
                   const std::function<std::string(goss_comm*, int)>& body) {
  for (const Outcome& each : run_processes(ranks, kHangSeconds, [&](int rank, ForkedRanks&team) {
         return body(meet(team, rank, config).get(), rank);
       })) {
    INFO(config, ": ", each.said);
    CHECK(each.in_time);
    CHECK(each.said.starts_with(words));
  }
}

/// The ranks are threads of a new process, which has no other caller.
std::string run_on_threads(const CallProgram& program, int ranks, const std::string& config) {
  const auto body = [&](int, ForkedRanks&) {
    ThreadGroup group(ranks);
    const auto run = [&](int rank) { return program.run(make_comm(group, rank, config).get()); };
    std::vector<std::future<std::string>> others;
    for (int rank = 1; rank < ranks; ++rank) others.push_back(std::async(std::launch::async, run, rank));
    std::string wrong = run(0);
    for (std::future<std::string>& each : others) wrong += each.get();
    return "done" + wrong;
  };
  return run_processes(1, kHangSeconds, body).front().said;
}

}  // namespace

TEST_CASE("random programs end with right sums, or with a deadlock where they must") {
  unsigned first_seed = 0;
  for (const auto& [ranks, keys] : {std::pair(5, "transport=tcp node=off"), std::pair(4, "transport=auto"),
                                    std::pair(3, "transport=auto node=off progress=polling"),
                                    std::pair(6, "transport=inproc topology=hypercube")}) {
    for (const auto& each : draw_programs(first_seed += 1000, ranks, 8, 2)) {
      CAPTURE(each.first);
      const CallProgram& program = each.second;
      const std::string config = keys + program.config();
      if (config.starts_with("transport=inproc")) {
        CHECK(run_on_threads(program, ranks, config) == "done");
        continue;
      }
      check_all_say(ranks, config, "right", [&](goss_comm* comm, int) {
        const std::string wrong = program.run(comm);
        return wrong.empty() ? "right" : wrong;
      });
    }
  }
}

TEST_CASE("threads that wait in shared memory hear that a rank has left, also if it is not their neighbour") {
  ThreadGroup group(6);
  run_ranks(6, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc topology=ring shortcuts=off node=on timeout=60");
    const TensorHandle tensor = make_tensor(comm.get(), "a", {1}, "");
    float value = 0;
    if (rank == 4) return;
    const goss_status status = goss_allreduce(tensor.get(), &value, GOSS_SUM);
    expect(status == GOSS_ERR_PEER, said(status));
  });
}

TEST_CASE("all ranks hear which rank is in which call") {
  const std::string words =
      "mismatch: rank 2 is in all-reduce of 'a', ranks 4 5 in all-reduce of 'b', the others in barrier";
  check_all_say(7, "transport=tcp", words, [](goss_comm* comm, int rank) {
    const std::array tensors = {make_tensor(comm, "a", {1}, ""), make_tensor(comm, "b", {1}, "")};
    float value = 0;
    if (rank != 2 && rank != 4 && rank != 5) return said(goss_barrier(comm));
    return said(goss_allreduce(tensors[rank == 2 ? 0 : 1].get(), &value, GOSS_SUM));
  });
}

TEST_CASE("one round of gossip too many is a deadlock, also on connections that came later") {
  check_all_say(8, "node=off", "mismatch: rank 3 is in gossip of 'w', the others in barrier",
                [](goss_comm* comm, int rank) {
                  const TensorHandle tensor = make_tensor(comm, "w", {100}, "");
                  std::vector<float> model(100);
                  for (int round = 0; round < (rank == 3 ? 6 : 5); ++round) {
                    if (const goss_status status = goss_mix(tensor.get(), model.data()); status != GOSS_OK)
                      return said(status);
                  }
                  return said(goss_barrier(comm));
                });
}

TEST_CASE("a blocking call on a part of a model names its cure") {
  check_all_say(2, "granularity=model codec=int8 min_compress=0 node=off", "start non-blocking",
                [](goss_comm* comm, int) {
                  const std::array tensors = {make_tensor(comm, "a", {5000}, ""), make_tensor(comm, "b", {5000}, "")};
                  std::vector<float> data(5000);
                  const std::string error = said(goss_allreduce(tensors[0].get(), data.data(), GOSS_SUM));
                  return error.substr(std::min(error.find("start non-blocking"), error.size()));
                });
}

TEST_CASE("a thread that has called before may yet make the missing call, and under deadlock_check=off any thread") {
  for (const bool has_called : {true, false}) {
    check_all_say(2, has_called ? "" : "deadlock_check=off", "okok", [&](goss_comm* comm, int rank) {
      const std::array tensors = {make_tensor(comm, "a", {1}, ""), make_tensor(comm, "b", {1}, "")};
      const auto sum = [&](int which) {
        float value = 0;
        return said(goss_allreduce(tensors[static_cast<std::size_t>(which)].get(), &value, GOSS_SUM));
      };
      std::promise<void> is_there;
      auto other_thread = std::async(std::launch::async, [&] {
        if (has_called) ok(goss_barrier(comm), "goss_barrier");
        is_there.set_value();
        std::this_thread::sleep_for(kLongerThanCheck);
        return sum(1 - rank);
      });
      is_there.get_future().wait();
      const std::string own = sum(rank);
      return own + other_thread.get();
    });
  }
}

TEST_CASE("a deadlock is found after a late rank has held the check up, and after a thread has ended") {
  check_all_say(3, "transport=tcp node=off", "mismatch: rank 0 is in barrier", [](goss_comm* comm, int rank) {
    const TensorHandle tensor = make_tensor(comm, "w", {1}, "");
    if (rank == 1) std::this_thread::sleep_for(kLongerThanCheck);
    std::async(std::launch::async, [&] { ok(goss_barrier(comm), "goss_barrier"); }).get();
    float value = 0;
    return said(rank == 0 ? goss_barrier(comm) : goss_allreduce(tensor.get(), &value, GOSS_SUM));
  });
}

TEST_CASE("a living rank gets half an hour, unless the configuration names a timeout") {
  CHECK(Config::parse("").call_timeout_seconds == 1800);
  CHECK(Config::parse("").timeout_seconds == 30);
  CHECK(Config::parse("timeout=30").call_timeout_seconds == 30);
}

}  // namespace gossamer::test::deadlock_test
