// Steps of a group whose model and gradients are in the memory of a simulated device. Ranks are threads.
#include <algorithm>
#include <cmath>

#include "base/deadline.hpp"
#include "base/token.hpp"
#include "tests/support/device_cases.hpp"

namespace gossamer::test::steps_on_device_test {
namespace {

#ifdef GOSSAMER_SANITIZED
constexpr std::size_t kCount = 1021;  // simulated kernels are slow there
#else
constexpr std::size_t kCount = 70001;  // too many for the members simply to wait
#endif

/// One rank. The model is the sum of all results.
struct Trainer {
  std::vector<float> model = std::vector<float>(kCount);
  std::vector<double> given = std::vector<double>(kCount);  ///< its inputs that count, less its last residual

  /// Until so many steps have ended from the first one of four members on.
  void train(goss_comm* comm, char steps) {
    const TensorHandle tensor = make_tensor(comm, "w", {kCount}, "");
    Array<float> kept(model, true);
    char together = 0;
    ok(goss_comm_keep(comm, "model", kept.data(), kCount * sizeof(float)), "goss_comm_keep");
    ok(goss_comm_keep(comm, "together", &together, 1), "goss_comm_keep");
    for (const Deadline hang = Deadline::in(120); together < steps;) {
      expect(!hang.expired(), "the newcomer does not get in");
      step(comm, tensor.get(), kept);
      if (together > 0 || goss_comm_size(comm) == 4) ++together;
    }
    std::vector<float> residual(kCount);
    ok(goss_tensor_residual(tensor.get(), residual.data()), "goss_tensor_residual");
    std::ranges::transform(given, residual, given.begin(), std::minus<>());
  }

  void step(goss_comm* comm, goss_tensor* tensor, Array<float>& kept) {
    goss_step step{};
    ok(goss_step_begin(comm, &step), "goss_step_begin");
    const std::vector<float> input = normal_values(7, 0, static_cast<int>(step.batch), kCount);
    if (step.rank >= 0) std::ranges::transform(given, input, given.begin(), std::plus<>());
    Array<float> data(input, true);
    ok(goss_allreduce(tensor, data.data(), GOSS_SUM), "goss_allreduce");
    ok(goss_step_end(comm), "goss_step_end");
    std::ranges::transform(kept.values(), data.values(), model.begin(), std::plus<>());
    cuda().copy(kept.data(), model.data(), kCount * sizeof(float));
  }
};

TEST_CASE("with data on a device a newcomer joins and a member leaves, and nothing is lost") {
  for (const char* codec : {"identity", "int4", "topk:ratio=0.05"}) {
    INFO(std::string(codec));
    load_gpu();
    const std::string config =
        sentence("on_failure=shrink patience=20 meet=127.0.0.1 job=", random_token(), " min_compress=0 codec=", codec);
    ThreadGroup founders(3);
    std::vector<Trainer> ranks(4);
    run_ranks(4, [&](int rank) {
      goss_comm* joined = nullptr;
      if (rank == 3) ok(goss_comm_create_env(config.c_str(), &joined), "goss_comm_create_env");
      const CommHandle comm = rank == 3 ? CommHandle(joined) : make_comm(founders, rank, config);
      ranks[static_cast<std::size_t>(rank)].train(comm.get(), rank == 0 ? 2 : 4);
    });
    CHECK(ranks[2].model == ranks[1].model);
    CHECK(ranks[3].model == ranks[1].model);
    double largest = 0;
    for (std::size_t i = 0; i < kCount; ++i) {
      double lost = -ranks[1].model[i];
      for (const Trainer& each : ranks) lost += each.given[i];
      largest = std::max(largest, std::abs(lost));
    }
    CHECK(largest < 1e-3);  // rounding; int4 drops 0.1 and more in each step
  }
}

}  // namespace
}  // namespace gossamer::test::steps_on_device_test
