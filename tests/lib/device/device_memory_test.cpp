// Data in the memory of a simulated device. Every call gives the same result as with host memory. Memory that cannot be
// used is an error on all ranks, with a sentence that says why.
#include "tests/support/device_cases.hpp"

namespace gossamer::test::device_memory_test {
namespace {

constexpr int kRanks = 3;
const Dims kDims = {48, 50};
const std::size_t kCount = count_of(kDims);
const std::string kConfig = "transport=inproc min_compress=0 ";

}  // namespace

TEST_CASE("a driver that is too old: device memory is UNSUPPORTED on all ranks, host memory works") {
  cuda().set_version(10020);
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig);
    const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, "int8");
    Array<float> data(std::vector<float>(kCount), true);
    fails(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), GOSS_ERR_UNSUPPORTED, {"10.2", "11.0"}, "all-reduce");
    std::vector<float> on_host(kCount, 1.0F);
    ok(goss_allreduce(tensor.get(), on_host.data(), GOSS_SUM), "host memory");
  });
  cuda().set_version(13020);
}

TEST_CASE("device=off refuses device memory on all ranks; goss_comm_describe says whose data are copied") {
  load_gpu();
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig + (rank == 0 ? "device=off" : ""));
    const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, "natural");
    Array<float> data(std::vector<float>(kCount), true);
    std::vector<float> on_host(kCount);
    fails(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), GOSS_ERR_UNSUPPORTED,
          {rank == 0 ? "device=off" : "rank 0"}, "all-reduce");
    ok(goss_allreduce(tensor.get(), rank == 0 ? on_host.data() : data.data(), GOSS_SUM), "rank 0 on the host");
    const bool copies = describe(comm.get()).find("copied from and to device 0") != std::string::npos;
    expect(copies == (rank == 1), "wrong description: ", describe(comm.get()));
  });
}

TEST_CASE("all-reduces of device memory give the bits and residuals of host memory, for every codec") {
  const EnvironmentVariable without_kernels("FAKE_CUDA_CAPABILITY", "61");
  const auto all_reduce = [](goss_comm*, goss_tensor* tensor, float* data) {
    return goss_allreduce(tensor, data, GOSS_MEAN);
  };
  for (const std::string& codec : every_codec()) expect_same({codec}, all_reduce);
}

TEST_CASE("goss_iallreduce, goss_broadcast, goss_mix and goss_tensor_second_moments take device memory") {
  expect_same({"int8"}, [](goss_comm*, goss_tensor* tensor, float* data) {
    goss_request* request = nullptr;
    const goss_status status = goss_iallreduce(tensor, data, GOSS_SUM, &request);
    return status == GOSS_OK ? goss_wait(&request) : status;
  });
  expect_same({"identity"},
              [](goss_comm*, goss_tensor* tensor, float* data) { return goss_broadcast(tensor, data, 2); });
  const auto mix = [](goss_comm*, goss_tensor* tensor, float* data) { return goss_mix(tensor, data); };
  expect_same({"identity", "mixing=average"}, mix);
  expect_same({"identity", "mixing=mean"}, mix);
  expect_same({"topk:ratio=0.1", "mixing=choco:gamma=0.5"}, mix);
  expect_same({"variance"}, [](goss_comm*, goss_tensor* tensor, float* data) {
    Array<float> moments(std::vector<float>(kCount, 0.01F), true);
    const goss_status status = goss_tensor_second_moments(tensor, moments.data());
    return status == GOSS_OK ? goss_allreduce(tensor, data, GOSS_SUM) : status;
  });
}

TEST_CASE("all-reduces without a tensor take device memory, also from and to host memory") {
  for (const auto& [in_on_device, out_on_device] :
       {std::pair(true, true), std::pair(true, false), std::pair(false, true)}) {
    for (const std::string nonfinite : {"error", "spread"}) {
      ThreadGroup group(2);
      run_ranks(2, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, kConfig + "nonfinite=" + nonfinite);
        Array<float> in(std::vector<float>(kCount, 1.0F + static_cast<float>(rank)), in_on_device);
        Array<float> out(std::vector<float>(kCount), out_on_device);
        const auto all_reduce = [&] {
          return goss_comm_allreduce(comm.get(), in.data(), out.data(), kCount, GOSS_FLOAT32, GOSS_SUM, "int8");
        };
        ok(all_reduce(), "finite");
        const std::vector<float> sum = out.values();
        expect(sum == std::vector<float>(kCount, 3.0F), "the sum is ", sum[0]);
        const std::vector<float> bad(kCount, rank == 0 ? 1.0F : std::nanf(""));
        cuda().copy(in.data(), bad.data(), kCount * sizeof(float));
        expect(all_reduce() == (nonfinite == "error" ? GOSS_ERR_NUMERIC : GOSS_OK), goss_last_error());
        if (nonfinite == "spread") expect(std::isnan(out.values()[0]), "no NaN but ", out.values()[0]);
      });
    }
  }
}

TEST_CASE("goss_push, goss_pull and goss_codec_apply take device memory") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig + "weights=out-uniform");
    const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, "identity");
    Array<float> model(std::vector<float>(kCount, static_cast<float>(rank)), true);
    ok(goss_push(tensor.get(), model.data()), "push");
    group.barrier();
    int messages = 0;
    while (messages == 0) ok(goss_pull(tensor.get(), model.data(), &messages), "pull");
    expect(model.values() == std::vector<float>(kCount, 0.5F), "the models are not averaged");
    group.barrier();  // the other rank may still pull
  });
  Array<float> in(normal_values(7, 0, 0, kCount), true);
  Array<float> out(std::vector<float>(kCount), true);
  std::vector<float> expected(kCount);
  std::size_t bytes = 0;
  ok(goss_codec_apply("int8", in.values().data(), expected.data(), 2, kDims.data(), 1, &bytes), "on the host");
  ok(goss_codec_apply("int8", in.data(), out.data(), 2, kDims.data(), 1, &bytes), "on the device");
  CHECK(out.values() == expected);
}

TEST_CASE("memory that is freed or too short on one rank is ARGUMENT on all, and changes nothing") {
  for (const std::string config : {"", "mixing=average topology=ring"}) {
    INFO(config);
    ThreadGroup group(kRanks);
    run_ranks(kRanks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, kConfig + config);
      const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, config.empty() ? "int8" : "identity");
      const auto call = [&](float* data) {
        return config.empty() ? goss_allreduce(tensor.get(), data, GOSS_SUM) : goss_mix(tensor.get(), data);
      };
      Array<float> data(normal_values(7, rank, 0, kCount), true);
      ok(call(data.data()), "before");
      const std::vector<float> before = data.values();
      const std::vector<float> residual = residual_of(tensor.get(), kCount);

      auto* freed = static_cast<float*>(cuda().allocate(kCount * sizeof(float)));
      cuda().free(freed);
      fails(call(rank == 1 ? freed : data.data()), GOSS_ERR_ARGUMENT, {rank == 1 ? "freed" : "rank 1"}, "freed");
      Array<float> half(std::vector<float>(kCount / 2), true);
      fails(call(rank == 2 ? half.data() : data.data()), GOSS_ERR_ARGUMENT, {rank == 2 ? "only 4800 of" : "rank 2"},
            "half");
      expect(data.values() == before, "a refused call has changed the data");
      expect(residual_of(tensor.get(), kCount) == residual, "a refused call has changed the residual");
      ok(call(data.data()), "after");
    });
  }
}

TEST_CASE("freed memory fails a broadcast and a whole model on all ranks, and a local step on its own rank") {
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    Array<float> data(std::vector<float>(kCount, 1.0F), true);
    auto* freed = static_cast<float*>(cuda().allocate(kCount * sizeof(float)));
    cuda().free(freed);
    float* const used = rank == 1 ? freed : data.data();

    const CommHandle comm = make_comm(group, rank, kConfig + "granularity=model every=2");
    const TensorHandle model = make_tensor(comm.get(), "layer", kDims, "int8");
    const TensorHandle plain = make_tensor(comm.get(), "w", kDims, "identity");
    fails(goss_broadcast(plain.get(), used, 0), GOSS_ERR_ARGUMENT, {rank == 1 ? "freed" : "rank 1"}, "broadcast");
    fails(goss_allreduce(model.get(), used, GOSS_SUM), GOSS_ERR_ARGUMENT, {rank == 1 ? "freed" : "rank 1"}, "model");
    ok(goss_allreduce(model.get(), data.data(), GOSS_SUM), "the model afterwards");
    // Nothing is sent in the first of two calls: only the rank itself can know.
    const goss_status local = goss_mix(plain.get(), used);
    expect(local == (rank == 1 ? GOSS_ERR_ARGUMENT : GOSS_OK), "a local step returns ", goss_status_string(local));
    ok(goss_mix(plain.get(), data.data()), "the exchange afterwards");
  });
}

}  // namespace gossamer::test::device_memory_test
