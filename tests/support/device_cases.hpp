#pragma once

#include <dlfcn.h>
#include <doctest/doctest.h>

#include <functional>
#include <string>
#include <vector>

#include "tests/support/fake_cuda.hpp"
#include "tests/support/library_cases.hpp"
#include "tests/support/paths.hpp"

/// Arrays in the memory of a simulated device, and the comparison of calls on them with calls on host memory.
namespace gossamer::test {

/// The functions that control the simulated device. Looking them up loads the simulated CUDA driver into the program.
struct FakeCuda {
  FakeCuda() {
    void* library = dlopen(test::built_path("fake_cuda/libcuda.so.1").c_str(), RTLD_NOW | RTLD_GLOBAL);
    expect(library != nullptr, "the fake driver cannot be loaded");
    const auto find = [library]<typename Function>(const char* name, Function& function) {
      function = reinterpret_cast<Function>(dlsym(library, name));
      expect(function != nullptr, "the fake driver has no ", name);
    };
    find("fake_cuda_allocate", allocate);
    find("fake_cuda_free", free);
    find("fake_cuda_copy", copy);
    find("fake_cuda_copy_late", copy_late);
    find("fake_cuda_set_version", set_version);
    find("fake_cuda_set_allocations_wait", set_allocations_wait);
    find("fake_cuda_set_lazy_loading", set_lazy_loading);
    find("fake_cuda_set_contexts_lost", set_contexts_lost);
    find("fake_cuda_set_connections", set_connections);
    find("fake_cuda_set_stream", set_stream);
    find("fake_cuda_enqueue", enqueue);
    find("cuCtxSetCurrent", set_context);
    find("cuStreamCreate", create_stream);
    find("cuStreamDestroy_v2", destroy_stream);
    find("cuStreamSynchronize", synchronise);
    find("cuStreamWaitValue32_v2", await_value);
    find("fake_cuda_count", count);
    set_lazy_loading(0);  // Calls on streams then return at once.
    free(allocate(1));    // The program now has a context.
  }
  decltype(&fake_cuda_allocate) allocate = nullptr;
  decltype(&fake_cuda_free) free = nullptr;
  decltype(&fake_cuda_copy) copy = nullptr;
  decltype(&fake_cuda_copy_late) copy_late = nullptr;
  decltype(&fake_cuda_set_version) set_version = nullptr;
  decltype(&fake_cuda_set_allocations_wait) set_allocations_wait = nullptr;
  decltype(&fake_cuda_set_lazy_loading) set_lazy_loading = nullptr;
  decltype(&fake_cuda_set_contexts_lost) set_contexts_lost = nullptr;
  decltype(&fake_cuda_set_connections) set_connections = nullptr;
  decltype(&fake_cuda_set_stream) set_stream = nullptr;
  decltype(&fake_cuda_enqueue) enqueue = nullptr;
  decltype(&fake_cuda_count) count = nullptr;
  int (*set_context)(void* context) = nullptr;
  int (*create_stream)(void** stream, unsigned flags) = nullptr;
  int (*destroy_stream)(void* stream) = nullptr;
  int (*synchronise)(void* stream) = nullptr;
  int (*await_value)(void* stream, std::uint64_t number, std::uint32_t value, unsigned flags) = nullptr;
};

inline const FakeCuda& cuda() {
  static const FakeCuda cuda;
  return cuda;
}

/// Gives the program a CUDA context, as it has before it makes a communicator.
inline void load_gpu() {
  static_cast<void>(cuda());
}

/// An array in device memory or in host memory.
template <typename T>
class Array {
 public:
  Array(const std::vector<T>& values, bool on_device) : host_(values), on_device_(on_device) {
    if (!on_device) return;
    device_ = static_cast<T*>(cuda().allocate(bytes()));
    cuda().copy(device_, host_.data(), bytes());
  }
  ~Array() {
    if (on_device_) cuda().free(device_);
  }
  Array(const Array&) = delete;
  Array& operator=(const Array&) = delete;

  [[nodiscard]] T* data() { return on_device_ ? device_ : host_.data(); }
  [[nodiscard]] std::vector<T> values() {
    if (on_device_) cuda().copy(host_.data(), device_, bytes());
    return host_;
  }

 private:
  [[nodiscard]] std::size_t bytes() const { return host_.size() * sizeof(T); }
  std::vector<T> host_;
  T* device_ = nullptr;
  bool on_device_;
};

/// A job whose ranks make three calls on a tensor.
struct DeviceCase {
  std::string codec;
  std::string config = {};
  int ranks = 3;
  Dims dims = {48, 50};
};

using RankCall = std::function<goss_status(goss_comm* comm, goss_tensor* tensor, float* data)>;

/// What a rank has after the calls.
struct DeviceOutcome {
  std::vector<float> result;
  std::vector<float> residual;
  bool operator==(const DeviceOutcome&) const = default;
};

/// By rank. The data of call `i` of rank `r` are in device memory if `on_device(r, i)`.
inline std::vector<DeviceOutcome> outcomes(const DeviceCase& job, const RankCall& call,
                                           const std::function<bool(int rank, int i)>& on_device) {
  const std::size_t count = count_of(job.dims);
  std::vector<DeviceOutcome> all(static_cast<std::size_t>(job.ranks));
  load_gpu();
  ThreadGroup group(job.ranks);
  run_ranks(job.ranks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0 " + job.config);
    const TensorHandle tensor = make_tensor(comm.get(), "w", job.dims, job.codec);
    DeviceOutcome& mine = all[static_cast<std::size_t>(rank)];
    for (int i = 0; i < 3; ++i) {
      Array<float> data(normal_values(7, rank, i, count), on_device(rank, i));
      ok(call(comm.get(), tensor.get(), data.data()), job.codec);
      mine.result = data.values();
    }
    Array<float> residual(std::vector<float>(count), on_device(rank, 2));
    ok(goss_tensor_residual(tensor.get(), residual.data()), job.codec);
    mine.residual = residual.values();
  });
  return all;
}

/// Compares data on the host with data on the device, on some ranks and in some calls on the device.
inline void expect_same(const DeviceCase& job, const RankCall& call) {
  INFO("codec ", job.codec, ", ", job.ranks, " ranks, ", job.config, ", ", count_of(job.dims), " values, seed 7");
  const std::vector<DeviceOutcome> expected = outcomes(job, call, [](int, int) { return false; });
  const bool everywhere = outcomes(job, call, [](int, int) { return true; }) == expected;
  CHECK(everywhere);
  const bool on_some_ranks = outcomes(job, call, [](int rank, int) { return rank != 1; }) == expected;
  CHECK(on_some_ranks);
  const bool in_some_calls = outcomes(job, call, [](int, int i) { return i != 1; }) == expected;
  CHECK(in_some_calls);
}

}  // namespace gossamer::test
