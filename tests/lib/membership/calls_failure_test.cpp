// Without the check for deadlocks, ranks in different calls wait until `timeout`. Then all are told which rank is in
// which call. Ranks are processes, over UCX.
#include <doctest/doctest.h>

#include <future>

#include "tests/support/team_world.hpp"

namespace gossamer::test::calls_failure_test {
namespace {

constexpr std::size_t kCount = 1000;

std::string said(goss_status status) {
  return sentence(static_cast<int>(status), "|", status == GOSS_OK ? "" : goss_last_error());
}

void check_all_said(const std::vector<Outcome>& outcomes, goss_status status, const std::string& words) {
  for (std::size_t rank = 0; rank < outcomes.size(); ++rank) {
    CAPTURE(rank);
    CHECK(outcomes[rank].in_time);
    INFO(outcomes[rank].said);
    CHECK(outcomes[rank].said.starts_with(sentence(static_cast<int>(status), "|", words)));
  }
}

std::string try_to_register(const CommHandle& comm, const char* name) {
  goss_tensor* tensor = nullptr;
  return said(goss_tensor_create(comm.get(), name, GOSS_FLOAT32, 1, &kCount, "identity", &tensor));
}

}  // namespace

TEST_CASE("a rank in another call than the others is named with its call") {
  for (const std::string topology : {"ring", "hypercube", "complete"}) {
    CAPTURE(topology);
    const auto outcomes = run_processes(8, kHangSeconds, [&](int rank, ForkedRanks& team) {
      const CommHandle comm = meet(team, rank, "timeout=2 deadlock_check=off topology=" + topology);
      const TensorHandle tensor = make_tensor(comm.get(), "layer1", {kCount}, "identity");
      if (rank == 5) return said(goss_barrier(comm.get()));
      goss_tensor* another = nullptr;
      return said(goss_tensor_create(comm.get(), "layer2", GOSS_FLOAT32, 1, &kCount, "identity", &another));
    });
    check_all_said(outcomes, GOSS_ERR_TIMEOUT, "rank 5 is in barrier, the others in registration of 'layer2'");
  }
}

TEST_CASE("ranks that register different names get MISMATCH with both names, whatever the timeout") {
  const auto outcomes = run_processes(5, kHangSeconds, [&](int rank, ForkedRanks& team) {
    return try_to_register(meet(team, rank, "timeout=100000"), rank == 4 ? "b" : "a");
  });
  check_all_said(outcomes, GOSS_ERR_MISMATCH,
                 "rank 4 is in registration of 'b', the others in registration of 'a': register the same names");
}

TEST_CASE("where other threads register, different names give MISMATCH at the timeout") {
  const auto outcomes = run_processes(3, kHangSeconds, [&](int rank, ForkedRanks& team) {
    const CommHandle comm = meet(team, rank, "timeout=2");
    return std::async(std::launch::async, [&] { return try_to_register(comm, rank == 1 ? "b" : "a"); }).get();
  });
  check_all_said(outcomes, GOSS_ERR_MISMATCH, "rank 1 is in registration of 'b', the others in registration of 'a'");
}

TEST_CASE("a rank that has left in order is named, long before the timeout") {
  for (const std::string topology : {"ring", "complete"}) {
    CAPTURE(topology);
    const auto outcomes = run_processes(4, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
      CommHandle comm = meet(team, rank, "timeout=600 topology=" + topology);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
      std::vector<float> data(kCount);
      ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "before");
      if (rank != 2) return said(goss_allreduce(tensor.get(), data.data(), GOSS_SUM));
      return sentence(static_cast<int>(GOSS_ERR_PEER), "|rank 2 has destroyed its communicator");  // as it ends
    });
    check_all_said(outcomes, GOSS_ERR_PEER, "rank 2 has destroyed its communicator");
  }
}

TEST_CASE("a rank that is killed during a late exchange is named in a later mix") {
  auto outcomes = run_processes(3, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
    const CommHandle comm = meet(team, rank, "timeout=600 mixing=mean every=4 late=3 codec=int4 min_compress=0");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "");
    std::vector<float> model(kCount);
    for (int step = 0; step < 100; ++step) {
      if (rank == 2 && step == 8) ::raise(SIGKILL);
      const goss_status status = goss_mix(tensor.get(), model.data());
      if (status != GOSS_OK) return said(status);
    }
    return said(GOSS_OK);
  });
  outcomes.pop_back();
  check_all_said(outcomes, GOSS_ERR_PEER, "");
  for (const Outcome& each : outcomes) CHECK(each.said.find("rank 2 (host") != std::string::npos);
}

TEST_CASE("under on_failure=continue, gossip goes on without a rank that has left in order") {
  const auto outcomes = run_processes(4, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
    const CommHandle comm = meet(team, rank, "timeout=600 topology=complete on_failure=continue log=error");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
    std::vector<float> model(kCount);
    ok(goss_mix(tensor.get(), model.data()), "before");
    if (rank == 2) return sentence(static_cast<int>(GOSS_ERR_PEER), "|rank 2 has destroyed its communicator");
    std::string refused = said(goss_barrier(comm.get()));  // which needs all ranks
    for (int round = 0; round < 3; ++round) ok(goss_mix(tensor.get(), model.data()), "after");
    return refused;
  });
  check_all_said(outcomes, GOSS_ERR_PEER, "rank 2 has destroyed its communicator");
}

TEST_CASE("after an earlier delay all ranks are told the current calls, not those during the delay") {
  // Rank 2 is so late that the others begin a roll call, but not so late that they give up. On a busy machine it may be
  // later than that.
  constexpr double kLate = 3.2;
  std::vector<Outcome> outcomes;
  const auto gave_up = [](const Outcome& outcome) { return outcome.said.starts_with("too late"); };
  for (int attempt = 0; attempt < 10 && (attempt == 0 || std::ranges::any_of(outcomes, gave_up)); ++attempt) {
    outcomes = run_processes(4, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
      const CommHandle comm = meet(team, rank, "timeout=3 topology=complete deadlock_check=off");
      const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
      std::vector<float> data(kCount);
      if (rank == 2) std::this_thread::sleep_for(Seconds(kLate));
      if (goss_allreduce(tensor.get(), data.data(), GOSS_SUM) != GOSS_OK) return "too late";
      return said(rank == 1 ? goss_broadcast(tensor.get(), data.data(), 0) : goss_barrier(comm.get()));
    });
  }
  check_all_said(outcomes, GOSS_ERR_TIMEOUT, "rank 1 is in broadcast of 'w', the others in barrier");
}

TEST_CASE("under granularity=model, a rank that has not posted all tensors of the model is named with its call") {
  const auto outcomes = run_processes(3, kHangSeconds, [&](int rank, ForkedRanks& team) {
    const CommHandle comm = meet(team, rank, "timeout=2 granularity=model min_compress=0 deadlock_check=off");
    std::vector<TensorHandle> tensors;
    std::vector<goss_request*> requests(3, nullptr);
    std::vector<float> data(3 * kCount);
    for (const char* name : {"a", "b", "c"}) tensors.push_back(make_tensor(comm.get(), name, {kCount}, "int8"));
    for (std::size_t i = 0; i < (rank == 1 ? 2U : 3U); ++i) {
      ok(goss_iallreduce(tensors[i].get(), &data[i * kCount], GOSS_SUM, &requests[i]), "start");
    }
    return said(goss_wait_all(3, requests.data()));
  });
  check_all_said(outcomes, GOSS_ERR_TIMEOUT, "rank 1 is in all-reduce of 'a', the others in all-reduce of 'model of");
}

TEST_CASE("when only one rank has loaded a saved state, gossip fails with MISMATCH on all ranks, whatever the graph") {
  for (const std::string graph : {"ring", "one-peer-exponential", "base"}) {
    CAPTURE(graph);
    const auto outcomes = run_processes(8, kHangSeconds, [&](int rank, ForkedRanks& team) {
      const CommHandle comm = meet(team, rank, "timeout=20 topology=" + graph);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
      std::vector<float> data(kCount);
      std::vector<std::byte> state(4096);
      std::size_t bytes = 0;
      for (int round = 0; round < 9; ++round) {
        if (round == 4) ok(goss_tensor_save(tensor.get(), state.data(), state.size(), &bytes), "save");
        ok(goss_mix(tensor.get(), data.data()), "mix");
      }
      team.barrier();  // a rank that is still in the ninth round would fail there
      if (rank == 3) ok(goss_tensor_load(tensor.get(), state.data(), bytes), "load");
      goss_status status = GOSS_OK;
      while (status == GOSS_OK) status = goss_mix(tensor.get(), data.data());
      return said(status);
    });
    for (const Outcome& outcome : outcomes) {
      INFO(outcome.said);
      CHECK(outcome.said.starts_with(sentence(static_cast<int>(GOSS_ERR_MISMATCH), "|")));
      for (const char* word : {"rank 3", "gossip round", "4", "9"}) CHECK(outcome.said.find(word) != std::string::npos);
    }
  }
}

TEST_CASE("a rank killed in its first call is reported as dead, though its shared memory can no longer be opened") {
  constexpr int kVictim = 5;
  const std::size_t count = 3'000'000;
  for (int attempt = 0; attempt < 8; ++attempt) {
    auto outcomes = run_processes(8, kHangSeconds, [&](int rank, ForkedRanks& team) {
      const CommHandle comm = meet(team, rank, "timeout=20 topology=torus:2x4");
      const TensorHandle tensor = make_tensor(comm.get(), "w", {count}, "int8");
      std::vector<float> data(count, 1.0F);
      team.barrier();
      std::thread killer([&] {
        std::this_thread::sleep_for(std::chrono::milliseconds(5 * attempt));
        if (rank == kVictim) kill(getpid(), SIGKILL);
      });
      goss_status status = GOSS_OK;
      while (status == GOSS_OK) status = goss_allreduce(tensor.get(), data.data(), GOSS_MEAN);
      killer.join();
      return said(status);
    });
    outcomes.erase(outcomes.begin() + kVictim);
    check_all_said(outcomes, GOSS_ERR_PEER, "rank 5");
  }
}

}  // namespace gossamer::test::calls_failure_test
