// All-reduces that are compressed and summed on the device, by the kernels of the simulated GPU.
#include <bit>
#include <cmath>
#include <limits>

#include "compress/kernels/half.hpp"
#include "tests/support/device_cases.hpp"

namespace gossamer::test::device_sum_test {
namespace {

// Under the sanitizers the simulated kernels take ten times as long, which 60,000 more values do not repay.
#ifdef GOSSAMER_SANITIZED
constexpr std::size_t kLargest = 9001;
const std::vector<int> kRanks = {1, 3, 4};
#else
constexpr std::size_t kLargest = 70001;
const std::vector<int> kRanks = {1, 2, 3, 4};
#endif

goss_status mean(goss_comm*, goss_tensor* tensor, float* data) {
  return goss_allreduce(tensor, data, GOSS_MEAN);
}

/// The mean, by a call that says that the device has summed.
goss_status mean_on_device(goss_comm* comm, goss_tensor* tensor, float* data) {
  const goss_status status = mean(comm, tensor, data);
  const bool on_device = describe(comm).find("summed on device 0") != std::string::npos;
  expect(on_device, "not summed on the device: ", describe(comm));
  return status;
}

}  // namespace

TEST_CASE("sums on the device have the bits and residuals of sums on the host, whatever the topology") {
  load_gpu();
  for (const std::string codec : {"identity", "int8", "bf16:ef=on", "fp16", "topk:ratio=0.1"}) {
    for (const int ranks : kRanks) {
      for (const std::string& topology : topologies_of(ranks)) {
        expect_same({codec, "topology=" + topology, ranks, {1009}}, mean);
      }
    }
  }
  expect_same({"identity", "topology=torus:2x2x2", 8, {1009}}, mean);
}

TEST_CASE("codes that add up are rounded on the device to the digits of the host") {
  load_gpu();
  for (const std::string codec :
       {"signsgd", "signsgd:ef=on", "terngrad", "terngrad:ef=on", "qsgd", "qsgd:bits=8,coding=planes,ef=on",
        "qsgd:bucket=0,norm=l2", "qsgd:bits=2,bucket=300,coding=elias", "lpc:ef=on", "int8:reduce=integer"}) {
    for (const int ranks : {1, 3, 4}) expect_same({codec, "", ranks, {5003}}, mean);
    expect_same({codec, "topology=torus:2x2", 4, {1009}}, mean);
  }
}

TEST_CASE("terngrad does not clip equal values, which have no deviation, on the device either") {
  load_gpu();
  for (const float value : {0.1F, 0.3F, 1.7F}) {
    for (const std::size_t count : {std::size_t{1000}, std::size_t{9001}}) {
      INFO(count, " times ", value);
      ThreadGroup group(2);
      run_ranks(2, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0");
        const TensorHandle tensor = make_tensor(comm.get(), "w", {count}, "terngrad");
        const std::vector<float> values(count, value);
        Array<float> data(values, true);
        ok(mean_on_device(comm.get(), tensor.get(), data.data()), "w");
        expect(data.values() == values, "the mean of equal values is another one");
      });
    }
  }
}

TEST_CASE("sums on the device have the bits of sums on the host, whatever the size") {
  load_gpu();
  for (const std::size_t count : {std::size_t{1}, std::size_t{2}, std::size_t{255}, std::size_t{257}, kLargest}) {
    expect_same({"identity", "", 3, {count}}, mean);
    expect_same({"int8", "", 3, {count}}, mean);
    expect_same({"topk:ratio=0.02", "", 3, {count}}, mean);
    expect_same({"bf16:ef=on", "", 2, {count}}, mean);
  }
}

/// Products on the device are added up in another order than on the processor: results are close to those of ranks
/// without a device, and have the same bits on all ranks.
void expect_close(const DeviceCase& job) {
  INFO("codec ", job.codec, ", ", job.ranks, " ranks, ", job.config, ", seed 7");
  const auto length = [](const std::vector<float>& values) {
    double sum = 0;
    for (const float value : values) sum += static_cast<double>(value) * static_cast<double>(value);
    return std::sqrt(sum);
  };
  const auto distance = [&](std::vector<float> a, const std::vector<float>& b) {
    for (std::size_t i = 0; i < a.size(); ++i) a[i] -= b[i];
    return length(a);
  };
  const std::vector<DeviceOutcome> expected = outcomes(job, mean, [](int, int) { return false; });
  for (const int host_rank : {-1, 1}) {
    const std::vector<DeviceOutcome> found =
        outcomes(job, host_rank < 0 ? mean_on_device : mean, [&](int rank, int) { return rank != host_rank; });
    for (std::size_t rank = 0; rank < found.size(); ++rank) {
      const bool same_on_all_ranks = found[rank].result == found[0].result;
      CHECK(same_on_all_ranks);
      CHECK(distance(found[rank].result, expected[rank].result) <= 1e-4 * length(expected[rank].result));
      CHECK(distance(found[rank].residual, expected[rank].residual) <= 1e-4 * length(expected[rank].residual));
    }
  }
}

TEST_CASE("low-rank codecs multiply on the device, and ranks with and without one end with the same bits") {
  load_gpu();
  for (const std::string codec : {"powersgd", "powersgd:rank=1,wire=bf16", "powersgd:half=on", "powersgd:iterations=2",
                                  "powersgd:ef=off", "gradzip"}) {
    expect_close({codec, "", 3, {48, 50}});
  }
  expect_close({"powersgd", "topology=torus:2x2", 4, {301, 7}});
  expect_close({"powersgd", "", 1, {301, 7}});
}

TEST_CASE("codecs with kernels are summed on the device, others are copied, and goss_comm_describe tells") {
  load_gpu();
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0");
    Array<float> data(std::vector<float>(17000, 1.0F), true);
    for (const std::string codec : {"int8:block=64", "signsgd:ef=on", "signum", "natural", "qsgd:bucket=64"}) {
      const TensorHandle tensor = make_tensor(comm.get(), "w", {100}, codec);
      ok(mean(comm.get(), tensor.get(), data.data()), codec);
      const std::string copied = describe(comm.get());
      expect(copied.find("copied from and to device 0") != std::string::npos, codec, " is not copied: ", copied);
    }
    for (const std::string codec : {"identity", "int8", "topk", "signsgd", "terngrad", "qsgd", "int8:reduce=integer"}) {
      const TensorHandle tensor = make_tensor(comm.get(), "w", {codec == "identity" ? 17000U : 10000U}, codec);
      ok(mean_on_device(comm.get(), tensor.get(), data.data()), codec);
    }
  });
}

TEST_CASE("NaN in device memory is NUMERIC on all ranks, and changes nothing") {
  load_gpu();
  ThreadGroup group(3);
  run_ranks(3, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {1000}, "int8");
    Array<float> good(normal_values(7, rank, 0, 1000), true);
    ok(mean_on_device(comm.get(), tensor.get(), good.data()), "before");
    const std::vector<float> residual = residual_of(tensor.get(), 1000);

    std::vector<float> values = normal_values(7, rank, 1, 1000);
    if (rank == 1) values[999] = std::numeric_limits<float>::quiet_NaN();
    Array<float> bad(values, true);
    fails(mean(comm.get(), tensor.get(), bad.data()), GOSS_ERR_NUMERIC, {"rank 1"}, "NaN");
    if (rank != 1) expect(bad.values() == values, "a refused call has changed the data");
    expect(residual_of(tensor.get(), 1000) == residual, "a refused call has changed the residual");
    ok(mean(comm.get(), tensor.get(), good.data()), "after");
  });
}

TEST_CASE("NaN in an uncompressed tensor gives the status and the bits of sums on the host") {
  load_gpu();
  constexpr int kRanks = 4;
  using Results = std::vector<std::pair<goss_status, std::vector<std::uint32_t>>>;
  const auto results = [](const std::string& config, const std::function<bool(int rank)>& on_device) {
    std::vector<Results> all(kRanks);
    ThreadGroup group(kRanks);
    run_ranks(kRanks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc " + config);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {1000}, "identity");
      for (const std::size_t bad : {std::size_t{0}, std::size_t{260}, std::size_t{999}}) {
        std::vector<float> values = normal_values(7, rank, 0, 1000);
        if (rank == 1) values[bad] = std::numeric_limits<float>::quiet_NaN();
        Array<float> data(values, on_device(rank));
        const goss_status status = goss_allreduce(tensor.get(), data.data(), GOSS_MEAN);
        std::vector<std::uint32_t> bits;
        for (const float value : data.values()) bits.push_back(std::bit_cast<std::uint32_t>(value));
        all[static_cast<std::size_t>(rank)].emplace_back(status, bits);
      }
    });
    return all;
  };
  for (const std::string& topology : topologies_of(kRanks)) {
    for (const std::string nonfinite : {"error", "pass"}) {
      const std::string config = "topology=" + topology + " nonfinite=" + nonfinite;
      INFO(config, ", seed 7");
      const std::vector<Results> expected = results(config, [](int) { return false; });
      CHECK(expected[0][0].first == (nonfinite == "error" ? GOSS_ERR_NUMERIC : GOSS_OK));
      const bool everywhere = results(config, [](int) { return true; }) == expected;
      CHECK(everywhere);
      const bool on_some_ranks = results(config, [](int rank) { return rank % 2 == 0; }) == expected;
      CHECK(on_some_ranks);
    }
  }
}

TEST_CASE("a sum that overflows is NUMERIC on all ranks, with and without a device, and leaves residuals finite") {
  load_gpu();
  for (const auto& [codec, host_rank] : std::vector<std::pair<std::string, int>>{
           {"int8", 0}, {"int8", 1}, {"int8", 2}, {"int8", 3}, {"bf16:ef=on", 0}, {"bf16:ef=on", 3}}) {
    INFO(codec, ", rank ", host_rank, " without a device, seed 7");
    ThreadGroup group(3);
    run_ranks(3, [&, host_rank = host_rank, codec = codec](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0");
      const TensorHandle tensor = make_tensor(comm.get(), "w", {1000}, codec);
      std::vector<float> values = normal_values(7, rank, 0, 1000);
      values[500] = 3e38F;
      Array<float> data(values, rank != host_rank);
      fails(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), GOSS_ERR_NUMERIC, {"not finite"}, codec);
      for (const float value : residual_of(tensor.get(), 1000)) expect(std::isfinite(value), "residual ", value);
      Array<float> small(normal_values(7, rank, 1, 1000), rank != host_rank);
      ok(goss_allreduce(tensor.get(), small.data(), GOSS_SUM), "after");
    });
  }
}

TEST_CASE("16-bit floats stay on the device, and get the status, bits and residuals of sums on the host") {
  load_gpu();
  constexpr std::size_t kCount = 40001;  // Shorter uncompressed tensors travel with the headers.
  using Outcome = std::tuple<goss_status, std::vector<std::uint16_t>, std::vector<float>>;
  const auto results = [](const DeviceCase& job, goss_dtype dtype, int host_ranks) {
    std::vector<std::vector<Outcome>> all(static_cast<std::size_t>(job.ranks));
    ThreadGroup group(job.ranks);
    run_ranks(job.ranks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0 " + job.config);
      const TensorHandle tensor = make_tensor(comm.get(), "w", job.dims, job.codec, dtype);
      const std::size_t count = count_of(job.dims);
      for (int call = 0; call < 3; ++call) {
        std::vector<float> floats = normal_values(7, rank, call, count);
        if (call == 1) floats.back() = dtype == GOSS_FLOAT16 ? 6e4F : 3e38F;  // The sum overflows.
        std::vector<std::uint16_t> halves(count);
        std::ranges::transform(floats, halves.begin(), dtype == GOSS_FLOAT16 ? float_to_float16 : float_to_bfloat16);
        Array<std::uint16_t> data(halves, rank >= host_ranks);
        const goss_status status = goss_allreduce(tensor.get(), data.data(), call == 1 ? GOSS_SUM : GOSS_MEAN);
        const bool has_stayed = describe(comm.get()).find("summed on device 0") != std::string::npos;
        expect(has_stayed == (rank >= host_ranks), describe(comm.get()));
        const bool is_lost = status == GOSS_ERR_NUMERIC && job.codec != "identity";  // as gossamer.h says of overflow
        halves = is_lost ? std::vector<std::uint16_t>() : data.values();
        all[static_cast<std::size_t>(rank)].emplace_back(status, halves, residual_of(tensor.get(), count));
      }
    });
    return all;
  };
  for (const DeviceCase& job : std::vector<DeviceCase>{{"identity", "", 3, {kCount}},
                                                       {"identity", "topology=torus:2x2 nonfinite=pass", 4, {kCount}},
                                                       {"int8", "", 3, {1009}},
                                                       {"int4", "topology=torus:2x2", 4, {1009}},
                                                       {"topk:ratio=0.1", "", 2, {1009}},
                                                       {"bf16", "", 1, {257}}}) {
    for (const goss_dtype dtype : {GOSS_FLOAT16, GOSS_BFLOAT16}) {
      INFO(job.codec, ", ", job.config, ", dtype ", dtype, ", seed 7");
      const auto on_host = results(job, dtype, job.ranks);
      const bool everywhere = results(job, dtype, 0) == on_host;
      CHECK(everywhere);
      const bool on_some_ranks = results(job, dtype, 1) == on_host;
      CHECK(on_some_ranks);
    }
  }
}

TEST_CASE("a state saved after sums on the device equals the one saved after sums on the host") {
  load_gpu();
  const auto state_after = [](bool on_device) {
    std::vector<std::vector<std::byte>> states(2);
    ThreadGroup group(2);
    run_ranks(2, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0");
      const TensorHandle tensor = make_tensor(comm.get(), "w", {1000}, "int8");
      for (int i = 0; i < 2; ++i) {
        Array<float> data(normal_values(7, rank, i, 1000), on_device);
        ok(mean(comm.get(), tensor.get(), data.data()), "w");
      }
      states[static_cast<std::size_t>(rank)] = save(tensor.get());
    });
    return states;
  };
  CHECK(state_after(true) == state_after(false));
}

}  // namespace gossamer::test::device_sum_test
