// Whoever sums device memory without the kernels hears why, and memory of other makers' GPUs is never read.
#include <sys/mman.h>

#include "tests/support/device_cases.hpp"
#include "tests/support/warnings.hpp"

namespace gossamer::test::device_copies_test {
namespace {

constexpr std::size_t kCount = 40000;

std::size_t occurrences(const std::string& text, const std::string& part) {
  std::size_t count = 0;
  for (std::size_t at = text.find(part); at != std::string::npos; at = text.find(part, at + 1)) ++count;
  return count;
}

/// What two ranks say while they make two right all-reduces on a tensor.
std::string words_of_sums(const std::string& config) {
  const CapturedStderr words;
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc " + config);
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "");
    for (int call = 0; call < 2; ++call) {
      Array<float> data(std::vector<float>(kCount, 1.0F), true);
      ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "goss_allreduce");
      expect(std::abs(data.values().back() - 2) < 1e-5, "the sum is ", data.values().back());
    }
  });
  return words.text();
}

void expect_warning(const std::string& config, const std::string& cause, const std::string& cure, std::size_t times) {
  const std::string words = words_of_sums(config);
  INFO(words);
  CHECK(occurrences(words, "without the GPU's kernels") == times);
  CHECK(occurrences(words, cause) == times);
  CHECK(occurrences(words, cure) == times);
}

}  // namespace

TEST_CASE("the kernels run from compute capability 7.0 and a driver for CUDA 12.0 on, without a word") {
  const EnvironmentVariable v100("FAKE_CUDA_CAPABILITY", "70");
  cuda().set_version(12000);
  const long before = cuda().count("kernels");
  CHECK(words_of_sums("codec=int8") == "");
  CHECK(cuda().count("kernels") > before);
  cuda().set_version(13020);
}

TEST_CASE("the job hears once why its codec's tensors are copied, and each rank of its own GPU") {
  load_gpu();
  expect_warning("codec=int8:block=64", "its codec has no kernels", "take int8", 1);
  expect_warning("codec=int8 granularity=model", "granularity= joins tensors", "take granularity=tensor", 1);
  CHECK(words_of_sums("codec=int8:block=64 device=host") == "");
  cuda().set_version(11080);
  expect_warning("codec=int8", "the driver is for CUDA 11.8", "driver 525", 2);
  cuda().set_version(13020);
  const EnvironmentVariable p100("FAKE_CUDA_CAPABILITY", "60");
  expect_warning("codec=int8", "compute capability 6.0", "take a V100", 2);
}

TEST_CASE("a tensor for which the device had no memory returns to the device when there is some") {
  load_gpu();
  ThreadGroup group(1);
  const CommHandle comm = make_comm(group, 0, "transport=inproc");
  const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "int8");
  Array<float> data(normal_values(7, 0, 0, kCount), true);
  {
    const CapturedStderr words;
    const EnvironmentVariable full("FAKE_CUDA_BYTES", "0");
    for (int call = 0; call < 20; ++call) ok(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), "without memory");
    CHECK(occurrences(words.text(), "out of memory") == 1);
    CHECK(occurrences(describe(comm.get()), "copied from and to device 0") == 1);
  }
  for (int call = 0; call < 10; ++call) ok(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), "with memory");
  CHECK(occurrences(describe(comm.get()), "summed on device 0") == 1);
}

TEST_CASE("ranks with a CUDA context share memory if they mix, or say that their data are in host memory") {
  load_gpu();
  for (const auto& [config, shares] : std::vector<std::pair<std::string, bool>>{{"", false},
                                                                                {"mixing=mean outer=iso", true},
                                                                                {"every=30", true},
                                                                                {"device=host", true},
                                                                                {"device=off", true}}) {
    ThreadGroup group(2);
    run_ranks(2, [&, &config = config, shares = shares](int rank) {
      const CommHandle comm = make_comm(group, rank, "log=error " + config);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
      expect(occurrences(describe(comm.get()), "shared-memory") == (shares ? 1 : 0), config, ": ",
             describe(comm.get()));
    });
  }
}

TEST_CASE("every function refuses memory of another maker's GPU with words") {
  REQUIRE(dlopen(built_path("fake_cuda/libamdhip64.so").c_str(), RTLD_NOW) != nullptr);
  constexpr std::size_t kBytes = 2 * kCount * sizeof(float);
  void* const memory = mmap(nullptr, kBytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  auto* const foreign = static_cast<float*>(memory);
  const auto is_refused = [](goss_status status, const char* call) {
    fails(status, GOSS_ERR_UNSUPPORTED, {"libamdhip64", "copy the data to host memory"}, call);
  };
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "device=host mixing=mean log=error");
    std::vector<float> host(2 * kCount);
    for (const std::size_t count : {std::size_t{1}, kCount}) {
      const TensorHandle tensor = make_tensor(comm.get(), "w", {count}, "int8");
      goss_tensor* const handle = tensor.get();
      is_refused(goss_allreduce(handle, foreign, GOSS_SUM), "goss_allreduce");
      fails(goss_average(1, &handle, &memory, nullptr, nullptr), GOSS_ERR_UNSUPPORTED,
            {rank == 0 ? "libamdhip64" : "rank 0"}, "goss_average");
      is_refused(goss_broadcast(handle, foreign, 0), "goss_broadcast");
      is_refused(goss_mix(handle, foreign), "goss_mix");
      is_refused(goss_tensor_residual(handle, foreign), "goss_tensor_residual");
      is_refused(goss_comm_allreduce(comm.get(), foreign, host.data(), count, GOSS_FLOAT32, GOSS_SUM, nullptr), "from");
      is_refused(goss_comm_allreduce(comm.get(), host.data(), foreign, count, GOSS_FLOAT32, GOSS_SUM, nullptr), "to");
      is_refused(goss_comm_allreduce(comm.get(), foreign, foreign, count, GOSS_INT32, GOSS_MAX, nullptr), "in place");
      is_refused(goss_comm_broadcast(comm.get(), foreign, count, 0), "goss_comm_broadcast");
      is_refused(goss_comm_allgather(comm.get(), foreign, count, host.data(), kBytes, nullptr), "goss_comm_allgather");
    }
  });
  ThreadGroup alone(1);
  const CommHandle member = make_comm(alone, 0, "on_failure=shrink");
  is_refused(goss_comm_keep(member.get(), "model", foreign, kBytes), "goss_comm_keep");
  munmap(memory, kBytes);
}

TEST_CASE("memory of AMD's GPUs is refused even if the processor can read it, and their pinned memory is taken") {
  void* const hsa = dlopen(built_path("fake_cuda/libhsa-runtime64.so.1").c_str(), RTLD_NOW);
  REQUIRE(hsa != nullptr);
  const auto give_to_gpu = reinterpret_cast<void (*)(const void*)>(dlsym(hsa, "fake_hsa_give_to_gpu"));
  ThreadGroup alone(1);
  const CommHandle comm = make_comm(alone, 0, "");
  const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
  std::vector<float> data(kCount);
  give_to_gpu(data.data());
  fails(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), GOSS_ERR_UNSUPPORTED, {"not in host memory"}, "a GPU's");
  give_to_gpu(nullptr);
  ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "pinned");
}

}  // namespace gossamer::test::device_copies_test
