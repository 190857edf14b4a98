#include "lib/device/cuda_driver.hpp"

#include <dlfcn.h>

#include <array>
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
  const int version = CudaDriver::version();
  if (version >= kOldestVersion) return loaded_driver();
  fail(Status::unsupported, "the CUDA driver is for CUDA ", version / 1000, ".", version % 1000 / 10,
       "; device memory needs one for 11.0 or later");
}

}  // namespace

// The driver answers these questions without making a context, and refuses them before the program's cuInit().
bool CudaDriver::is_in_use() noexcept {
  if (!is_loaded()) return false;
  void* const library = loaded_driver();
  const auto get_context = reinterpret_cast<int (*)(void**)>(dlsym(library, "cuCtxGetCurrent"));
  const auto count_devices = reinterpret_cast<int (*)(int*)>(dlsym(library, "cuDeviceGetCount"));
  const auto get_state = reinterpret_cast<int (*)(int, unsigned*, int*)>(dlsym(library, "cuDevicePrimaryCtxGetState"));
  if (void* own = nullptr; get_context != nullptr && get_context(&own) == 0 && own != nullptr) return true;
  int devices = 0;
  if (count_devices == nullptr || get_state == nullptr || count_devices(&devices) != 0) return false;
  for (int device = 0; device < devices; ++device) {
    unsigned flags = 0;
    if (int is_active = 0; get_state(device, &flags, &is_active) == 0 && is_active != 0) return true;
  }
  return false;
}

int CudaDriver::version() {
  static const auto kGet = reinterpret_cast<int (*)(int*)>(driver_symbol(loaded_driver(), "cuDriverGetVersion"));
  int version = 0;
  return kGet(&version) == 0 ? version : 0;
}

const CudaDriver& CudaDriver::get() {
  // On the heap: if the constructor of a static object throws, ThreadSanitizer takes the next thread's try for a race.
  static const auto* const kDriver = new CudaDriver;
  return *kDriver;
}

CudaDriver::CudaDriver()
    : await_value_(reinterpret_cast<decltype(await_value_)>(dlsym(loaded_driver(), "cuStreamWaitValue32_v2"))),
      get_loading_mode_(
          reinterpret_cast<decltype(get_loading_mode_)>(dlsym(loaded_driver(), "cuModuleGetLoadingMode"))) {}

bool CudaDriver::loads_lazily() const noexcept {
  constexpr int kEager = 1;  // CU_MODULE_EAGER_LOADING
  int mode = 0;
  return get_loading_mode_ != nullptr && (get_loading_mode_(&mode) != 0 || mode != kEager);
}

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

std::string CudaDriver::explain(Result result) const {
  const char* explanation = nullptr;
  get_error_(result, &explanation);
  return explanation == nullptr ? sentence("error ", result) : explanation;
}

void CudaDriver::expect_memory(Result result, const char* function) const {
  constexpr Result kOutOfMemory = 2;
  if (result != kOutOfMemory) return;
  fail(Status::unsupported, "the CUDA driver's ", function, " failed: ", explain(result),
       ". Free some memory, also from a framework's cache, as by torch.cuda.empty_cache()");
}

void CudaDriver::expect_success(Result result, const char* function) const {
  expect_memory(result, function);
  if (result != 0) fail(Status::unsupported, "the CUDA driver's ", function, " failed: ", explain(result));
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

}  // namespace gossamer
