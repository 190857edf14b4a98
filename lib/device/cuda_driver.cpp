#include "lib/device/cuda_driver.hpp"

#include <dlfcn.h>
#include <link.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <cstdint>

namespace gossamer {
namespace {

constexpr int kOldestVersion = 11000;  // CUDA 11.0, as cuDriverGetVersion() encodes it

// Values of CUpointer_attribute.
enum Attribute : int {
  context = 1,
  memory_type = 2,
  synchronous_copies = 6,
  is_managed = 8,
  device_ordinal = 9,
  range_begin = 11,
  range_size = 12
};
constexpr unsigned kDeviceMemory = 2;  // CU_MEMORYTYPE_DEVICE

void* driver_symbol(void* library, const char* name) {
  if (void* const function = dlsym(library, name)) return function;
  fail(Status::unsupported, "the CUDA driver has no ", name, ": it is too old");
}

/// Null unless the program has loaded the driver, which then stays.
void* loaded_driver() noexcept {
  return dlopen("libcuda.so.1", RTLD_LAZY | RTLD_NOLOAD);
}

void* recent_driver() {
  void* const library = loaded_driver();
  const auto get_version = reinterpret_cast<int (*)(int*)>(driver_symbol(library, "cuDriverGetVersion"));
  int version = 0;
  if (get_version(&version) == 0 && version >= kOldestVersion) return library;
  fail(Status::unsupported, "the CUDA driver is for CUDA ", version / 1000, ".", version % 1000 / 10,
       "; device memory needs one for 11.0 or later");
}

}  // namespace

// Asks the loader again only when it has loaded new libraries: dlopen() with RTLD_NOLOAD searches the disk for a driver
// that is not loaded. The libraries' names are not read: the thread sanitizer does not see the loader's lock on them.
bool CudaDriver::is_loaded() noexcept {
  static std::atomic<bool> found = false;
  static std::atomic<unsigned long long> known_loads = 0;  // of libraries, when the last search found no driver
  if (found.load(std::memory_order_relaxed)) return true;
  unsigned long long loads = 0;
  const auto count = [](dl_phdr_info* library, std::size_t, void* context) {
    *static_cast<unsigned long long*>(context) = library->dlpi_adds;
    return 1;
  };
  dl_iterate_phdr(count, &loads);
  if (loads == known_loads.load(std::memory_order_relaxed)) return false;
  if (loaded_driver() == nullptr) {
    known_loads.store(loads, std::memory_order_relaxed);
    return false;
  }
  found.store(true, std::memory_order_relaxed);
  return true;
}

const CudaDriver& CudaDriver::get() {
  static const CudaDriver kDriver;
  return kDriver;
}

CudaDriver::CudaDriver()
    : await_value_(reinterpret_cast<decltype(await_value_)>(dlsym(loaded_driver(), "cuStreamWaitValue32_v2"))) {}

void* CudaDriver::find_function(const std::string& symbol) {
  static void* const library = recent_driver();
  return driver_symbol(library, symbol.c_str());
}

CudaDriver::InContext::InContext(const DeviceAllocation& allocation) : driver_(get()) {
  driver_.expect_success(driver_.push_context_(allocation.context), "cuCtxPushCurrent");
  driver_.exchange_capture_mode_(&capture_mode_);
}

CudaDriver::InContext::~InContext() {
  void* popped = nullptr;
  driver_.exchange_capture_mode_(&capture_mode_);
  driver_.pop_context_(&popped);
}

void* CudaDriver::primary_context(int device) const {
  const std::lock_guard lock(mutex_);
  void*& context = primary_contexts_[device];
  if (context == nullptr) expect_success(retain_context_(&context, device), "cuDevicePrimaryCtxRetain");
  return context;
}

void CudaDriver::expect_success(Result result, const char* function) const {
  if (result == 0) return;
  const char* explanation = nullptr;
  get_error_(result, &explanation);
  fail(Status::unsupported, "the CUDA driver's ", function,
       " failed: ", explanation == nullptr ? "no reason given" : explanation);
}

std::optional<DeviceAllocation> CudaDriver::find(const void* address) const {
  unsigned type = 0;
  int managed = 0;
  DeviceAllocation found;
  std::array<int, 6> attributes = {memory_type, is_managed, device_ordinal, context, range_begin, range_size};
  std::array<void*, 6> values = {&type, &managed, &found.device, &found.context, &found.begin, &found.bytes};
  const Result result = get_attributes_(static_cast<unsigned>(attributes.size()), attributes.data(), values.data(),
                                        reinterpret_cast<std::uintptr_t>(address));
  if (result != 0 || type != kDeviceMemory || managed != 0) return std::nullopt;
  if (found.context == nullptr) found.context = primary_context(found.device);  // memory of cudaMallocAsync()
  return found;
}

void CudaDriver::finish_copies(const DeviceAllocation& allocation) const {
  constexpr unsigned kOn = 1;
  const InContext context(allocation);
  // The driver refuses memory of cudaMallocAsync(): there nobody can wait for less than the default stream.
  set_attribute_(&kOn, synchronous_copies, reinterpret_cast<std::uintptr_t>(allocation.begin));
}

bool is_readable(const void* address) noexcept {
  // The kernel reads a signal mask of 8 bytes from the address before it rejects -1, which is no way to change the
  // mask. EFAULT means that it could not read them.
  const std::uintptr_t aligned = reinterpret_cast<std::uintptr_t>(address) & ~std::uintptr_t{7};
  return syscall(SYS_rt_sigprocmask, -1, aligned, nullptr, 8) == 0 || errno != EFAULT;
}

}  // namespace gossamer
