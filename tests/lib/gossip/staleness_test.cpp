// staleness=: no rank gets further ahead of its in-neighbours than the bound allows, and no rank waits for ever.
#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <numeric>
#include <random>
#include <thread>
#include <vector>

#include "tests/lib/gossip/push_pull.hpp"

namespace gossamer::test::staleness_test {
namespace {

constexpr std::uint64_t kSeed = 1414;
constexpr std::size_t kCount = 257;

std::vector<int> in_neighbours(const goss_comm* comm) {
  std::vector<int> ranks(64);
  int count = 0;
  ok(goss_comm_neighbours(comm, 0, ranks.data(), nullptr, 64, &count, nullptr), "goss_comm_neighbours");
  ranks.resize(static_cast<std::size_t>(count));
  return ranks;
}

/// The sum of the ranks' weights times models less the sum of their initial models, element by element.
std::vector<double> missing_mass(const std::vector<double>& weights, const std::vector<std::vector<float>>& models) {
  std::vector<double> missing(kCount);
  for (std::size_t rank = 0; rank < models.size(); ++rank) {
    const std::vector<float> start = normal_values(kSeed, static_cast<int>(rank), 0, kCount);
    for (std::size_t i = 0; i < kCount; ++i)
      missing[i] += weights[rank] * static_cast<double>(models[rank][i]) - static_cast<double>(start[i]);
  }
  return missing;
}

}  // namespace

TEST_CASE("staleness=S: after a pull no rank is more than S pushes ahead of an in-neighbour, and all ranks finish") {
  INFO("seed " << kSeed);
  constexpr int kSteps = 60;
  for (const std::string topology : {"ring", "exponential", "star weights=out-uniform", "complete"}) {
    for (const int staleness : {0, 1, 3}) {
      constexpr int kRanks = 6;
      std::vector<std::atomic<int>> begun(kRanks);  // pushes that each rank has begun
      std::vector<double> weights(kRanks);
      std::vector<std::vector<float>> models(kRanks);
      std::atomic<int> messages{0};
      ThreadGroup group(kRanks);
      run_ranks(kRanks, [&](int rank) {
        const auto mine = static_cast<std::size_t>(rank);
        const CommHandle comm =
            make_comm(group, rank, sentence("transport=inproc staleness=", staleness, " topology=", topology));
        const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
        const std::vector<int> sources = in_neighbours(comm.get());
        std::vector<float> model = normal_values(kSeed, rank, 0, kCount);
        std::minstd_rand random(static_cast<unsigned>(kSeed) + static_cast<unsigned>(rank));
        for (int step = 1; step <= kSteps; ++step) {
          for (unsigned turns = random() % 8; turns > 0; --turns) std::this_thread::yield();
          ++begun[mine];
          ok(goss_push(tensor.get(), model.data()), "goss_push");
          pull(tensor.get(), model);
          for (const int source : sources) {
            const int theirs = begun[static_cast<std::size_t>(source)];
            expect(step <= theirs + staleness, topology, ", staleness=", staleness, ": rank ", rank, " has pushed ",
                   step, " times, rank ", source, " only ", theirs);
          }
        }
        drain(group, messages, tensor.get(), model);
        weights[mine] = weight_of(tensor.get());
        models[mine] = std::move(model);
        group.barrier();
      });
      INFO(topology << ", staleness=" << staleness);
      CHECK(std::abs(std::accumulate(weights.begin(), weights.end(), 0.0) - kRanks) < 1e-11);
      for (const double missing : missing_mass(weights, models)) CHECK(std::abs(missing) < 1e-4);
    }
  }
}

TEST_CASE(
    "staleness=S: a rank may be S pushes ahead; further ahead, its pull waits for the neighbour's push or the "
    "timeout") {
  constexpr int kStaleness = 4;
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, sentence("transport=inproc timeout=1 staleness=", kStaleness));
    const TensorHandle tensor = make_tensor(comm.get(), "w", {4}, "identity");
    std::vector<float> model(4, static_cast<float>(rank));
    const auto step = [&] {
      ok(goss_push(tensor.get(), model.data()), "goss_push");
      pull(tensor.get(), model);
    };
    for (int i = 0; i < kStaleness && rank == 1; ++i) step();  // rank 0 has not pushed yet
    group.barrier();
    for (int i = 0; i < 3 && rank == 0; ++i) step();  // rank 0 is behind, so it need not wait
    group.barrier();
    for (int i = 0; i < 3 && rank == 1; ++i) step();
    group.barrier();
    if (rank == 1) {
      ok(goss_push(tensor.get(), model.data()), "goss_push");
      fails(goss_pull(tensor.get(), model.data(), nullptr), GOSS_ERR_TIMEOUT, {"rank 0", "'w'", "keeping pace"},
            "pull");
    }
    group.barrier();
  });
}

TEST_CASE("staleness: a rank that only pulls waits for nobody, nor does one after a load or a reset") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc timeout=1 staleness=0");
    TensorHandle tensor = make_tensor(comm.get(), "w", {4}, "identity");
    std::vector<float> model(4, 1.0F);
    if (rank == 0) pull(tensor.get(), model), pull(tensor.get(), model);
    group.barrier();
    const auto steps = [&](int count) {
      for (int i = 0; i < count; ++i) ok(goss_push(tensor.get(), model.data()), "goss_push"), pull(tensor.get(), model);
    };
    steps(5);
    const std::vector<std::byte> saved = save(tensor.get());
    group.barrier();
    tensor.reset();
    tensor = make_tensor(comm.get(), "w", {4}, "identity");
    load(tensor.get(), saved);
    pull(tensor.get(), model);  // does not wait: to its knowledge neither rank is ahead
    group.barrier();
    steps(5);
    group.barrier();
    tensor.reset();
    tensor = make_tensor(comm.get(), "v", {4}, "identity");
    steps(5);
    ok(goss_tensor_reset(tensor.get()), "reset");
    pull(tensor.get(), model);
    group.barrier();
  });
}

TEST_CASE("by default a pull waits for a neighbour that lags, but not for one that has stopped") {
  constexpr int kAlone = 1000;  // Waiting in each of these steps would exceed the test's deadline.
  std::atomic<int> pushes_of_first{0};
  std::atomic<bool> waits{true};
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {4}, "identity");
    std::vector<float> model(4, static_cast<float>(rank));
    const auto step = [&] {
      const auto begin = std::chrono::steady_clock::now();
      if (rank == 0) ++pushes_of_first;
      ok(goss_push(tensor.get(), model.data()), "goss_push");
      pull(tensor.get(), model);
      if (std::chrono::steady_clock::now() - begin >= std::chrono::milliseconds(500)) waits = false;
    };
    for (int made = 1; made <= 50; ++made) {
      if (rank == 0) std::this_thread::sleep_for(std::chrono::milliseconds(2));
      step();
      expect(rank == 0 || !waits || made <= pushes_of_first + 1, "rank 1 is ahead after ", made, " pushes");
    }
    for (int i = 0; i < kAlone && rank == 1; ++i) step();
    group.barrier();
    for (int i = 0; i < 50; ++i) step();
    group.barrier();
  });
}

TEST_CASE("staleness: values that are no counts, and graphs that change, are refused") {
  ThreadGroup group(4);
  run_ranks(4, [&](int rank) {
    for (const std::string value : {"-1", "some", "1.5"}) {
      fails(try_comm(group, rank, "transport=inproc staleness=" + value), GOSS_ERR_ARGUMENT, {"staleness", value},
            value);
    }
    const CommHandle comm = make_comm(group, rank, "transport=inproc staleness=2 topology=one-peer-exponential");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {4}, "identity");
    std::vector<float> model(4, 1.0F);
    fails(goss_push(tensor.get(), model.data()), GOSS_ERR_ARGUMENT, {"staleness=2", "one-peer-exponential"}, "graph");
  });
}

}  // namespace gossamer::test::staleness_test
