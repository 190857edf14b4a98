// All-reduces under node=K and topology=hierarchical:inside=nccl, with a simulated NCCL. Ranks are threads.
#include <pthread.h>

#include <algorithm>
#include <cmath>
#include <limits>
#include <numeric>

#include "base/error.hpp"
#include "lib/device/nccl.hpp"
#include "lib/device/program_stream.hpp"
#include "lib/host/shared_region.hpp"
#include "lib/plan/device/device_magnitude.hpp"
#include "tests/support/device_cases.hpp"
#include "tests/support/paths.hpp"
#include "tests/support/warnings.hpp"

namespace gossamer::test::group_test {

using gossamer::sentence;

namespace {

/// Looked up by the tests; before a communicator is made, so that Gossamer finds the simulated NCCL loaded.
void (*fail_nccl_on(const char* function = "fake_nccl_fail"))(std::size_t rank) {
  void* library = dlopen(built_path("fake_cuda/libnccl.so.2").c_str(), RTLD_NOW);
  expect(library != nullptr, "the simulated NCCL cannot be loaded: ", dlerror());
  return reinterpret_cast<void (*)(std::size_t)>(dlsym(library, function));
}

/// Ranks in groups that sum by themselves: by NCCL, on GPUs, or in shared memory.
struct Job {
  int ranks = 4;
  int group = 2;
  std::string inside = "nccl";
  std::string config = {};

  [[nodiscard]] bool on_gpus() const { return inside == "nccl"; }
  [[nodiscard]] std::string groups() const {
    return on_gpus() ? sentence("topology=hierarchical:inside=nccl,local=", group) : sentence("node=", group);
  }
};
const std::vector<std::string> kInside = {"memory", "nccl"};

void run_job(const Job& job, const std::function<void(int rank, goss_comm* comm)>& program) {
  load_gpu();
  fail_nccl_on();
  ThreadGroup threads(job.ranks);
  run_ranks(job.ranks, [&](int rank) {
    cuda().set_context(nullptr);  // as cudaSetDevice()
    const CommHandle comm =
        make_comm(threads, rank, sentence("transport=inproc min_compress=0 ", job.groups(), " ", job.config));
    program(rank, comm.get());
  });
}

Nccl nccl_of_one_rank() {
  cuda().set_context(nullptr);
  fail_nccl_on();
  return {Nccl::new_id(), {.gpu = ProgramStream(nullptr, std::nullopt).place()}, 60};
}

std::vector<double> mean_of(int ranks, int call, std::size_t count) {
  std::vector<double> mean(count);
  for (int rank = 0; rank < ranks; ++rank) {
    const std::vector<float> values = normal_values(7, rank, call, count);
    for (std::size_t i = 0; i < count; ++i) mean[i] += static_cast<double>(values[i]) / ranks;
  }
  return mean;
}

/// Makes two all-reduces. All ranks must have the same bits, and what the results lack must be in the residuals.
void expect_conserved(const Job& job, const Dims& dims, const std::string& codec) {
  INFO(job.inside, ", ", codec, ", ", job.ranks, " ranks in groups of ", job.group, ", ", count_of(dims),
       " values, seed 7");
  const std::size_t count = count_of(dims);
  const auto ranks = static_cast<std::size_t>(job.ranks);
  std::vector<std::vector<float>> results(ranks);
  std::vector<std::vector<float>> residuals(ranks);
  std::vector<double> sum(count);  // of both results
  run_job(job, [&](int rank, goss_comm* comm) {
    const TensorHandle tensor = make_tensor(comm, "w", dims, codec);
    const auto mine = static_cast<std::size_t>(rank);
    for (int call = 0; call < 2; ++call) {
      Array<float> data(normal_values(7, rank, call, count), job.on_gpus());
      ok(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), codec);
      results[mine] = data.values();
      if (rank == 0) std::ranges::transform(results[mine], sum, sum.begin(), std::plus<>());
    }
    residuals[mine] = residual_of(tensor.get(), count);
  });
  const bool same = std::ranges::all_of(results, [&](const auto& each) { return each == results.front(); });
  CHECK(same);
  const std::vector<double> first = mean_of(job.ranks, 0, count);
  const std::vector<double> second = mean_of(job.ranks, 1, count);
  double worst = 0;
  for (std::size_t i = 0; i < count; ++i) {
    double kept = 0;
    for (const std::vector<float>& each : residuals) kept += static_cast<double>(each[i]) / job.ranks;
    worst = std::max(worst, std::abs(first[i] + second[i] - sum[i] - kept));
  }
  CHECK(worst < 1e-5);
}

}  // namespace

TEST_CASE("codecs sum between groups, and nothing is lost") {
  for (const std::string& inside : kInside) {
    for (const std::string codec : {"identity", "int8", "int8:block=64", "bf16:ef=on", "topk:ratio=0.05",
                                    "topk:ratio=0.05,merge=reselect", "powersgd:rank=2", "int8:dense_calls=1"}) {
      expect_conserved({4, 2, inside}, {48, 50}, codec);
    }
    expect_conserved({6, 3, inside}, {48, 50}, "int8");
    expect_conserved({3, 3, inside}, {48, 50}, "int8");  // one group
    expect_conserved({3, 1, inside}, {48, 50}, "int8");  // no group
  }
}

TEST_CASE("hosts may have different numbers of ranks") {
  for (const std::string codec : {"identity", "int8", "topk:ratio=0.05", "powersgd:rank=2", "bf16:ef=on"}) {
    expect_conserved({5, 2, "memory"}, {48, 50}, codec);
    expect_conserved({5, 3, "memory"}, {48, 50}, codec);
    expect_conserved({8, 3, "memory"}, {70001}, codec);
  }
  for (const std::size_t count : {0, 1, 63, 128, 257}) expect_conserved({5, 3, "memory"}, {count}, "int8");
}

TEST_CASE("groups share tensors of every size") {
  for (const std::string& inside : kInside) {
    for (const std::size_t count : {0, 1, 63, 128, 257, 1009, 70001}) {
      expect_conserved({4, 2, inside}, {count}, "int8");
      expect_conserved({6, 3, inside}, {count}, "identity");
    }
    expect_conserved({6, 3, inside}, {7, 11}, "powersgd:rank=1");
    expect_conserved({6, 3, inside}, {2, 11}, "powersgd:rank=1");
  }
}

TEST_CASE("a codec that does not take the shape of every share leaves the tensor uncompressed on all ranks") {
  for (const std::string& inside : kInside) {
    expect_conserved({4, 2, inside}, {7, 1000}, "powersgd:rank=4");  // shares of 3 and 4 rows
  }
}

TEST_CASE("ranks may begin all-reduces in different orders") {
  constexpr std::size_t kTensors = 5;
  constexpr std::size_t kCount = 3000;
  for (const std::string& inside : kInside) {
    const Job job{4, 2, inside};
    run_job(job, [&](int rank, goss_comm* comm) {
      std::vector<TensorHandle> tensors;
      std::vector<std::unique_ptr<Array<float>>> data;
      const std::vector<float> ones(kCount, 1.0F);
      for (std::size_t i = 0; i < kTensors; ++i) {
        tensors.push_back(make_tensor(comm, sentence("w", i), {kCount}, i % 2 == 0 ? "int8" : "identity"));
        data.push_back(std::make_unique<Array<float>>(ones, job.on_gpus()));
      }
      for (std::size_t round = 0; round < 20; ++round) {
        std::vector<goss_request*> requests(kTensors);
        for (std::size_t i = 0; i < kTensors; ++i) {
          const std::size_t k = (i * (static_cast<std::size_t>(rank) + 1) + round) % kTensors;
          ok(goss_iallreduce(tensors[k].get(), data[k]->data(), GOSS_MEAN, &requests[k]), "start");
        }
        ok(goss_wait_all(kTensors, requests.data()), "end");
      }
      for (const auto& each : data) expect(each->values() == ones, "a mean of ones is not 1");
    });
  }
}

TEST_CASE("by streams: after the first call nothing allocates memory, for which CUDA would wait for all streams") {
  constexpr std::size_t kCount = 2400;
  cuda().set_connections(32);  // all ranks share the simulated device
  for (const std::string codec : {"identity", "int8", "int8:block=64"}) {
    run_job({4, 2}, [&](int rank, goss_comm* comm) {
      const auto let_allocations_wait = [&](int wait) {
        ok(goss_barrier(comm), "barrier");
        if (rank == 0) cuda().set_allocations_wait(wait);
        ok(goss_barrier(comm), "barrier");
      };
      const TensorHandle tensor = make_tensor(comm, "w", {48, 50}, codec);
      Array<float> data(std::vector<float>(kCount, 2.0F), true);
      void* stream = nullptr;
      expect(cuda().create_stream(&stream, 1) == 0, "no stream");
      ok(goss_allreduce_on(tensor.get(), data.data(), GOSS_SUM, stream), codec);
      ok(goss_tensor_wait(tensor.get()), codec);
      let_allocations_wait(1);
      for (int call = 0; call < 4; ++call) {
        ok(goss_allreduce_on(tensor.get(), data.data(), GOSS_SUM, stream), codec);
      }
      expect(cuda().synchronise(stream) == 0, "the stream fails");
      ok(goss_tensor_wait(tensor.get()), codec);
      let_allocations_wait(0);
      expect(data.values() == std::vector<float>(kCount, 2048.0F), codec, ": 2 · 4^5 is ", data.values()[0]);
      cuda().destroy_stream(stream);
    });
  }
  cuda().set_connections(8);
}

TEST_CASE("a state goes back to the rank's own place in a group") {
  constexpr std::size_t kCount = 1024;
  for (const std::string& inside : kInside) {
    const Job job{4, 2, inside};
    run_job(job, [&](int rank, goss_comm* comm) {
      const TensorHandle tensor = make_tensor(comm, "w", {kCount}, "topk:ratio=0.05");
      Array<float> data(normal_values(7, rank, 0, kCount), job.on_gpus());
      ok(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), "call");
      const std::vector<float> residual = residual_of(tensor.get(), kCount);
      const std::vector<std::byte> state = save(tensor.get());
      ok(goss_tensor_reset(tensor.get()), "reset");
      expect(residual_of(tensor.get(), kCount) == std::vector<float>(kCount), "a residual after the reset");
      load(tensor.get(), state);
      expect(residual_of(tensor.get(), kCount) == residual, "another residual than the one saved");
      expect(std::ranges::any_of(residual, [](float value) { return value != 0; }), "no residual");

      const std::size_t own = rank % 2 == 0 ? 0 : kCount / 2;
      for (std::size_t i = 0; i < kCount / 2; ++i) {
        expect(residual[(own + kCount / 2 + i) % kCount] == 0, "a residual outside of this rank's share");
      }
    });
  }
}

TEST_CASE("sums that are not finite are refused on all ranks, and change nothing") {
  constexpr std::size_t kCount = 1024;
  for (const std::string& inside : kInside) {
    const Job job{4, 2, inside};
    run_job(job, [&](int rank, goss_comm* comm) {
      const TensorHandle tensor = make_tensor(comm, "w", {kCount}, "int8");
      Array<float> good(normal_values(7, rank, 0, kCount), job.on_gpus());
      ok(goss_allreduce(tensor.get(), good.data(), GOSS_MEAN), "before");
      const std::vector<float> residual = residual_of(tensor.get(), kCount);

      std::vector<float> values = normal_values(7, rank, 2, kCount);
      if (rank == 1) values[5] = std::numeric_limits<float>::quiet_NaN();
      Array<float> bad(values, job.on_gpus());
      fails(goss_allreduce(tensor.get(), bad.data(), GOSS_MEAN), GOSS_ERR_NUMERIC, {"NaN"}, "NaN");
      if (rank != 1) expect(bad.values() == values, "refused data have changed");
      expect(residual_of(tensor.get(), kCount) == residual, "a refused call has changed the residual");

      // Finite on every rank, but too large together, in one place's share.
      values = normal_values(7, rank, 3, kCount);
      values[kCount - 1] = 3e38F;
      Array<float> large(values, job.on_gpus());
      fails(goss_allreduce(tensor.get(), large.data(), GOSS_SUM), GOSS_ERR_NUMERIC, {"'w"}, "an overflow");
      ok(goss_allreduce(tensor.get(), good.data(), GOSS_MEAN), "after");
    });
  }
}

TEST_CASE("a refused sum leaves no carried residual in the data") {
  constexpr std::size_t kCount = 1024;
  for (const std::string& inside : kInside) {
    const Job job{4, 2, inside};
    run_job(job, [&](int rank, goss_comm* comm) {
      const TensorHandle tensor = make_tensor(comm, "w", {kCount}, "int8");
      const std::vector<float> residual(kCount, 1);  // Half of these values lie outside of the rank's share.
      ok(goss_tensor_set_residual(tensor.get(), residual.data()), "goss_tensor_set_residual");
      std::vector<float> values = normal_values(7, rank, 0, kCount);
      if (rank == 1) values[5] = std::numeric_limits<float>::quiet_NaN();
      Array<float> data(values, job.on_gpus());
      fails(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), GOSS_ERR_NUMERIC, {"NaN"}, "NaN");
      if (rank != 1) expect(data.values() == values, "refused data have changed under ", inside);
      expect(residual_of(tensor.get(), kCount) == residual, "a refused call has changed the residual");
    });
  }
}

TEST_CASE("NCCL sums device memory in all-reduces; what else a tensor can do is told") {
  constexpr std::size_t kCount = 1024;
  run_job({4, 2}, [&](int rank, goss_comm* comm) {
    const TensorHandle tensor = make_tensor(comm, "w", {kCount}, "identity");
    std::vector<float> on_host(kCount, 1.0F);
    fails(goss_mix(tensor.get(), on_host.data()), GOSS_ERR_UNSUPPORTED, {"inside=nccl", "outer steps"}, "gossip");
    ok(goss_allreduce(tensor.get(), on_host.data(), GOSS_SUM), "host memory on all ranks");
    ok(goss_comm_allreduce(comm, on_host.data(), on_host.data(), kCount, GOSS_FLOAT32, GOSS_SUM, ""), "no tensor");
    expect(on_host == std::vector<float>(kCount, 16.0F), "a wrong sum on the host");

    const std::vector<float> values = normal_values(7, rank, 1, kCount);
    Array<float> mixed(values, rank != 2);
    fails(goss_allreduce(tensor.get(), mixed.data(), GOSS_MEAN), GOSS_ERR_MISMATCH, {"of device memory"},
          "host memory on one rank");
    expect(mixed.values() == values, "refused data have changed");
  });
}

TEST_CASE("under NCCL a codec compresses data in host memory as it does data in device memory") {
  constexpr std::size_t kCount = 4099;
  run_job({4, 2}, [&](int rank, goss_comm* comm) {
    std::vector<std::vector<float>> means;
    for (const bool on_device : {true, false, rank != 2}) {
      const TensorHandle tensor = make_tensor(comm, "w", {kCount}, "int8");
      Array<float> data(normal_values(7, rank, 0, kCount), on_device);
      ok(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), "all-reduce");
      means.push_back(data.values());
      goss_stats stats{};
      stats.struct_size = sizeof stats;
      ok(goss_tensor_stats(tensor.get(), &stats), "goss_tensor_stats");
      expect(stats.bytes_sent < kCount, "half of the values have taken ", stats.bytes_sent, " bytes");
    }
    expect(means[1] == means[0] && means[2] == means[0], "the mean depends on where the data are");
  });
}

TEST_CASE("NCCL has used its algorithms for small and large tensors when the communicator is made") {
  const auto connections =
      reinterpret_cast<long (*)()>(reinterpret_cast<void (*)()>(fail_nccl_on("fake_nccl_connections")));
  run_job({2, 2}, [&](int, goss_comm* comm) {
    ok(goss_barrier(comm), "goss_barrier");
    const long before = connections();
    const TensorHandle tensor = make_tensor(comm, "w", {1 << 20}, "identity");
    Array<float> data(std::vector<float>(1 << 20), true);
    ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "all-reduce");
    expect(connections() == before, "NCCL has allocated memory within a call");
  });
}

TEST_CASE("ranks that sum in shared memory gossip, and pass device memory") {
  constexpr std::size_t kCount = 1024;
  run_job({4, 2, "memory"}, [&](int rank, goss_comm* comm) {
    const TensorHandle tensor = make_tensor(comm, "w", {kCount}, "identity");
    std::vector<float> model(kCount, static_cast<float>(rank));
    const std::vector<std::byte> before = save(tensor.get());
    for (int round = 0; round < 100; ++round) ok(goss_mix(tensor.get(), model.data()), "gossip");
    expect(save(tensor.get()) != before, "a saved state does not count the rounds");
    expect(std::abs(model[7] - 1.5F) < 1e-3F, "not the mean of the ranks: ", model[7]);
    Array<float> data(std::vector<float>(kCount, 1.0F), true);
    ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "device memory");
    expect(data.values() == std::vector<float>(kCount, 4.0F), "a wrong sum");
  });
}

TEST_CASE("a process that would share another file than the one meant refuses") {
  gossamer::SharedRegion region(4096);
  gossamer::OpenFile file = region.file();
  CHECK_NOTHROW(gossamer::SharedRegion(file, 4096));
  ++file.inode;
  CHECK_THROWS_WITH_AS(gossamer::SharedRegion(file, 4096), doctest::Contains("another file"), gossamer::Error);
  file.descriptor = 99999;
  CHECK_THROWS_WITH_AS(gossamer::SharedRegion(file, 4096), doctest::Contains("node=off"), gossamer::Error);
}

TEST_CASE("a rank whose NCCL fails does not leave the others waiting") {
  const auto fail_on = fail_nccl_on();
  run_job({4, 2, "nccl", "timeout=15"}, [&](int rank, goss_comm* comm) {  // also limits the setup of NCCL
    const TensorHandle tensor = make_tensor(comm, "w", {1024}, "int8");
    Array<float> data(normal_values(7, rank, 0, 1024), true);
    ok(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), "before");
    ok(goss_barrier(comm), "barrier");
    fail_on(1);
    const goss_status status = goss_allreduce(tensor.get(), data.data(), GOSS_MEAN);
    // Threads have no control connections, by which ranks hear of each other's failures.
    expect(status == (rank % 2 == 1 ? GOSS_ERR_SYSTEM : GOSS_ERR_TIMEOUT), "rank ", rank, ": ", goss_last_error());
  });
  fail_on(SIZE_MAX);
}

#ifndef GOSSAMER_SANITIZED  // What a lost context had is never freed.
TEST_CASE("the process lives on if NCCL is aborted when its context is lost") {
  run_ranks(1, [](int) {
    Nccl nccl = nccl_of_one_rank();
    cuda().set_contexts_lost(1);
    nccl.abort();
  });
  cuda().set_contexts_lost(0);
}

TEST_CASE("the process lives on if NCCL is aborted when no thread can start") {
  run_ranks(1, [](int) {
    Nccl nccl = nccl_of_one_rank();
    pthread_attr_t usual;
    pthread_attr_t impossible;
    pthread_getattr_default_np(&usual);
    pthread_attr_init(&impossible);
    pthread_attr_setstacksize(&impossible, SIZE_MAX / 4);
    pthread_setattr_default_np(&impossible);
    nccl.abort();
    pthread_setattr_default_np(&usual);
  });
}
#endif

TEST_CASE("a list of plain arrays is summed in device memory, and a restart on fewer ranks delivers what means owed") {
  constexpr std::size_t kCount = 2003;
  for (const Job& job : {Job{}, Job{.inside = "memory"}, Job{.group = 1, .inside = "memory"}}) {
    INFO(job.groups());
    std::array<std::vector<std::byte>, 4> states;
    std::vector<double> lost = mean_of(4, 0, kCount);
    for (const int ranks : {4, 2}) {
      run_job({ranks, job.group, job.inside, "codec=int4 log=error"}, [&](int rank, goss_comm* comm) {
        Array<double> small(std::vector<double>(5, rank), true);
        const goss_array of_sums{small.data(), GOSS_FLOAT64, 1, 5};
        ok(goss_allreduce_arrays(comm, 1, 1, &of_sums, GOSS_SUM, nullptr, nullptr), "a sum");
        expect(std::abs(small.values()[4] - ranks * (ranks - 1) / 2.0) < 1e-5, "the sum is ", small.values()[4]);
        Array<float> lossy(ranks == 4 ? normal_values(7, rank, 0, kCount) : std::vector<float>(kCount), true);
        const goss_array array{lossy.data(), GOSS_FLOAT32, 1, kCount};
        goss_tensor* tensor = nullptr;
        ok(goss_tensors_of_arrays(comm, 0, 1, &array, &tensor), "goss_tensors_of_arrays");
        for (int each = rank; ranks == 2 && each < 4; each += 2) load(tensor, states[static_cast<std::size_t>(each)]);
        ok(goss_allreduce_arrays(comm, 0, 1, &array, GOSS_MEAN, nullptr, nullptr), "a mean");
        if (ranks == 4) states[static_cast<std::size_t>(rank)] = save(tensor);
        std::vector<float> left = ranks == 2 ? residual_of(tensor, kCount) : std::vector<float>(kCount);
        ok(goss_comm_allreduce(comm, left.data(), left.data(), kCount, GOSS_FLOAT32, GOSS_MEAN, "identity"),
           "residuals");
        const std::vector<float> mean = lossy.values();
        for (std::size_t i = 0; rank == 0 && i < kCount; ++i) lost[i] -= mean[i] + left[i];
      });
    }
    CHECK(std::ranges::all_of(lost, [](double each) { return std::abs(each) < 1e-5; }));
  }
}

#ifndef __SANITIZE_THREAD__  // That sanitizer cannot follow the simulated kernels.
TEST_CASE("an average weighs device memory where it is, and the residuals have what the means lack") {
  constexpr std::size_t kLong = 33001;
  const std::array<double, 4> weights = {3, 0, 1, 4};
  for (const Job& job : {Job{}, Job{.inside = "memory"}, Job{.group = 1, .inside = "memory", .config = "log=error"}}) {
    INFO(job.groups());
    std::array<std::vector<float>, 4> results;
    std::array<std::vector<float>, 4> residuals;
    run_job(job, [&](int rank, goss_comm* comm) {
      const auto mine = static_cast<std::size_t>(rank);
      const std::array handles = {make_tensor(comm, "small", {5}, "identity"),
                                  make_tensor(comm, "lossy", {2003}, "int8"),
                                  make_tensor(comm, "doubles", {kLong}, "identity", GOSS_FLOAT64)};
      const float own = rank == 1 ? std::numeric_limits<float>::quiet_NaN() : static_cast<float>(8 * rank);
      Array<float> small(std::vector<float>(5, own), true);
      Array<float> lossy(rank == 1 ? std::vector<float>(2003, own) : normal_values(7, rank, 0, 2003), true);
      Array<double> doubles(std::vector<double>(kLong, own), true);
      const std::array tensors = {handles[0].get(), handles[1].get(), handles[2].get()};
      const std::array<void*, 3> data = {small.data(), lossy.data(), doubles.data()};
      const goss_samples samples{weights[mine], 0};
      goss_samples total{};
      ok(goss_average(3, tensors.data(), data.data(), &samples, &total), "goss_average");
      expect(total.weight == 8 && small.values() == std::vector<float>(5, 14), "the small tensor has ",
             small.values()[0]);
      expect(doubles.values() == std::vector<double>(kLong, 14), "the doubles have ", doubles.values()[0]);
      expect(job.group > 1 || describe(comm).find("summed on device") != std::string::npos, describe(comm));
      results[mine] = lossy.values();
      residuals[mine] = residual_of(tensors[1], 2003);
    });
    CHECK(std::ranges::count(results, results[0]) == 4);
    std::vector<double> lost(results[0].begin(), results[0].end());
    for (std::size_t rank = 0; rank < 4; ++rank) {
      const std::vector<float> given = normal_values(7, static_cast<int>(rank), 0, 2003);
      for (std::size_t i = 0; i < lost.size(); ++i) lost[i] += residuals[rank][i] / 4.0 - weights[rank] / 8 * given[i];
    }
    CHECK(std::abs(std::ranges::max(lost, {}, [](double each) { return std::abs(each); })) < 1e-5);
  }
}

TEST_CASE("a GPU finds the same magnitudes as the processor") {
  load_gpu();
  cuda().set_context(nullptr);
  DeviceMagnitude on_gpu(ProgramStream(nullptr, std::nullopt).place());
  for (const std::size_t words : {4, 1000, 140'000}) {
    // These bits are finite numbers of both signs in every type.
    std::vector<std::uint16_t> bits(words);
    for (std::size_t i = 0; i < words; ++i)
      bits[i] = static_cast<std::uint16_t>(0x3900 + i * 7919 % 0x800 + i % 3 % 2 * 0x8000);
    bits.back() = 0xC700;
    Array<std::uint16_t> data(bits, true);
    for (const DType type : {DType::float32, DType::float64, DType::float16, DType::bfloat16}) {
      for (const Sample sample : {Sample{}, Sample{4, 5}, Sample{32, 1}}) {
        const Magnitude wanted = magnitude_of(type, std::as_bytes(std::span(bits)), sample);
        CHECK(wanted != 0);
        CHECK(on_gpu.of(type, {reinterpret_cast<const std::byte*>(data.data()), 2 * words}, sample) == wanted);
      }
    }
  }
}

TEST_CASE("a rank warns of values that blow up on its GPU") {
  load_gpu();
  fail_nccl_on();
  for (const std::string config : {"node=off codec=int8", "topology=hierarchical:inside=nccl,local=2"}) {
    for (const bool averages : {false, true}) {
      INFO(config, averages ? ", average" : ", all-reduce");
      constexpr std::size_t kCount = 40'000;
      const CapturedStderr captured;
      ThreadGroup threads(2);
      run_ranks(2, [&](int rank) {
        cuda().set_context(nullptr);
        const CommHandle comm = make_comm(threads, rank, "transport=inproc " + config);
        const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "");
        for (const float value : {1.0F, rank == 1 ? 1e30F : 1.0F}) {
          Array<float> array(std::vector(kCount, value), true);
          goss_tensor* listed = tensor.get();
          void* const data = array.data();
          ok(averages ? goss_average(1, &listed, &data, nullptr, nullptr) : goss_allreduce(listed, data, GOSS_MEAN),
             "the call");
        }
      });
      CHECK(captured.text().starts_with("gossamer[1] warn"));
      CHECK(captured.text().find("the values of rank 1 ") != std::string::npos);
    }
  }
}
#endif

}  // namespace gossamer::test::group_test
