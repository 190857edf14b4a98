#pragma once

#include <dlfcn.h>
#include <doctest/doctest.h>

#include <algorithm>
#include <random>
#include <span>
#include <string>
#include <type_traits>
#include <vector>

#include "base/bytes.hpp"
#include "lib/device/device_kernels.hpp"
#include "tests/support/fake_cuda.hpp"
#include "tests/support/paths.hpp"

/// The GPU's kernels on a simulated device.
namespace gossamer::kernel_test {

/// The simulated driver, a stream, and the kernels.
struct Device {
  Device() {
    void* const driver = dlopen(test::built_path("fake_cuda/libcuda.so.1").c_str(), RTLD_NOW | RTLD_GLOBAL);
    REQUIRE(driver != nullptr);
    const auto find = [driver](const char* name, auto& function) {
      void* const symbol = dlsym(driver, name);
      REQUIRE(symbol != nullptr);
      function = reinterpret_cast<std::remove_reference_t<decltype(function)>>(symbol);
    };
    find("fake_cuda_allocate", allocate);
    find("fake_cuda_free", free);
    find("fake_cuda_copy", copy);
    find("cuStreamSynchronize", synchronise);
    int (*set_context)(void*) = nullptr;
    int (*create_stream)(cuda::Stream*, unsigned) = nullptr;
    find("cuCtxSetCurrent", set_context);
    find("cuStreamCreate", create_stream);
    REQUIRE(set_context(nullptr) == 0);
    REQUIRE(create_stream(&stream, 0) == 0);
    kernels = &DeviceKernels::in(CudaDriver::get().find(allocate(1)).value());
  }
  decltype(&fake_cuda_allocate) allocate = nullptr;
  decltype(&fake_cuda_free) free = nullptr;
  decltype(&fake_cuda_copy) copy = nullptr;
  int (*synchronise)(cuda::Stream) = nullptr;
  cuda::Stream stream = nullptr;
  const DeviceKernels* kernels = nullptr;
};

inline const Device& device() {
  static const Device device;
  return device;
}

/// An array in device memory, between margins that nobody may write to.
template <typename T>
class Array {
 public:
  explicit Array(std::span<const T> values) : host_(values.size() + 2 * kMargin, kUntouched) {
    std::ranges::copy(values, host_.begin() + kMargin);
    device_ = static_cast<T*>(device().allocate(host_.size() * sizeof(T)));
    device().copy(device_, host_.data(), host_.size() * sizeof(T));
  }
  ~Array() { device().free(device_); }
  Array(const Array&) = delete;
  Array& operator=(const Array&) = delete;

  [[nodiscard]] T* data() { return device_ + kMargin; }
  /// Waits for the kernels.
  [[nodiscard]] std::vector<T> values() {
    REQUIRE(device().synchronise(device().stream) == 0);
    device().copy(host_.data(), device_, host_.size() * sizeof(T));
    const auto untouched = [](T value) { return value == kUntouched; };
    CHECK(std::all_of(host_.begin(), host_.begin() + kMargin, untouched));
    CHECK(std::all_of(host_.end() - kMargin, host_.end(), untouched));
    return {host_.begin() + kMargin, host_.end() - kMargin};
  }

 private:
  static constexpr std::ptrdiff_t kMargin = 512;
  static constexpr T kUntouched = T{77};
  std::vector<T> host_;
  T* device_ = nullptr;
};

template <typename T>
void check_same_bits(const char* what, const std::vector<T>& found, std::span<const T> expected) {
  REQUIRE(found.size() == expected.size());
  const Bytes bytes = std::as_bytes(std::span(found));
  const auto differing = std::ranges::mismatch(bytes, std::as_bytes(expected)).in1 - bytes.begin();
  const std::size_t at = static_cast<std::size_t>(differing) / sizeof(T);
  if (at == found.size()) return;
  FAIL_CHECK(std::string(what), " differ from number ", at, " on: ", static_cast<double>(found[at]), " instead of ",
             static_cast<double>(expected[at]));
}

inline std::vector<float> normals(std::size_t count, float magnitude, std::uint32_t seed) {
  std::mt19937 random(seed);
  std::normal_distribution<float> normal;
  std::vector<float> values(count);
  for (float& value : values) value = magnitude * normal(random);
  return values;
}

}  // namespace gossamer::kernel_test
