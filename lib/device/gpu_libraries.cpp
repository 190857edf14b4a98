#include "lib/device/gpu_libraries.hpp"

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

// OpenMP reaches AMD's GPUs by HSA, without HIP. Intel's GPUs have Level Zero.
constexpr std::array<const char*, 3> kOtherGpuLibraries = {"libamdhip64", "libhsa-runtime64", "libze_loader"};

std::atomic<void*> hsa = nullptr;  // AMD's runtime, once the program has loaded it

// The thread sanitizer does not see the loader's lock on the libraries' names. It would also watch the C library's
// functions for strings.
__attribute__((no_sanitize("thread"))) int note_other_library(dl_phdr_info* library, std::size_t, void* found) {
  const char* file = library->dlpi_name;
  for (const char* at = file; *at != '\0'; ++at) {
    if (*at == '/') file = at + 1;
  }
  for (const char* const name : kOtherGpuLibraries) {
    std::size_t same = 0;
    while (name[same] != '\0' && name[same] == file[same]) ++same;
    if (name[same] == '\0') *static_cast<const char**>(found) = name;
  }
  return 0;
}

unsigned long long libraries_loaded_so_far() noexcept {
  unsigned long long loads = 0;
  const auto count = [](dl_phdr_info* library, std::size_t, void* context) {
    *static_cast<unsigned long long*>(context) = library->dlpi_adds;
    return 1;
  };
  dl_iterate_phdr(count, &loads);
  return loads;
}

}  // namespace

// These functions do not start AMD's runtime: they fail if the program has not.
bool is_on_amd_gpu(const void* address) noexcept {
  struct PointerInfo {  // the beginning of hsa_amd_pointer_info_t
    std::uint32_t size = sizeof(PointerInfo);
    std::uint32_t type = 0;
    std::array<std::uint64_t, 4> others{};
    std::uint64_t owner = 0;
  } info;
  void* const library = hsa;
  if (library == nullptr) return false;
  static const auto kGetPointer =
      reinterpret_cast<int (*)(const void*, PointerInfo*, void*, void*, void*)>(dlsym(library, "hsa_amd_pointer_info"));
  static const auto kGetAgent =
      reinterpret_cast<int (*)(std::uint64_t, int, int*)>(dlsym(library, "hsa_agent_get_info"));
  constexpr std::uint32_t kAllocated = 1;  // HSA_EXT_POINTER_TYPE_HSA
  constexpr int kKindOfDevice = 17;        // HSA_AGENT_INFO_DEVICE
  constexpr int kGpu = 1;
  int kind = 0;
  return kGetPointer != nullptr && kGetAgent != nullptr &&
         kGetPointer(address, &info, nullptr, nullptr, nullptr) == 0 && info.type == kAllocated &&
         kGetAgent(info.owner, kKindOfDevice, &kind) == 0 && kind == kGpu;
}

// dlopen() with RTLD_NOLOAD searches the disk for a driver that is not loaded. It keeps a driver that is loaded.
GpuLibraries GpuLibraries::loaded() noexcept {
  // Order of memory: all accesses are seq_cst, and known_loads is stored last. Who sees it also sees the findings.
  static std::atomic<bool> has_cuda = false;
  static std::atomic<const char*> other = nullptr;
  static std::atomic<unsigned long long> known_loads = 0;
  if (const unsigned long long loads = libraries_loaded_so_far(); loads != known_loads.load()) {
    const char* found = nullptr;
    dl_iterate_phdr(note_other_library, static_cast<void*>(&found));
    if (found != nullptr && hsa == nullptr) hsa = dlopen("libhsa-runtime64.so.1", RTLD_LAZY | RTLD_NOLOAD);
    if (found != nullptr) other = found;
    if (!has_cuda && dlopen("libcuda.so.1", RTLD_LAZY | RTLD_NOLOAD) != nullptr) has_cuda = true;
    known_loads = loads;
  }
  return {has_cuda, other};
}

bool is_readable(const void* address) noexcept {
  // The kernel reads a signal mask of 8 bytes from the address before it rejects -1, which is no way to change the
  // mask. EFAULT means that it could not read them.
  const std::uintptr_t aligned = reinterpret_cast<std::uintptr_t>(address) & ~std::uintptr_t{7};
  return syscall(SYS_rt_sigprocmask, -1, aligned, nullptr, 8) == 0 || errno != EFAULT;
}

}  // namespace gossamer
