// Preloaded under the name of AMD's runtime, this library makes the simulated GPUs look like those of ROCm: PyTorch's
// tensors say "cuda", but whoever asks for a loaded CUDA driver finds none.
#include <dlfcn.h>

#include <cstring>

// The last call must be compiled to a jump, so that the loader searches the folders of the true caller.
extern "C" void* dlopen(const char* file, int mode) noexcept {
  static const auto kNext = reinterpret_cast<void* (*)(const char*, int) noexcept>(dlsym(RTLD_NEXT, "dlopen"));
  if (file != nullptr && (mode & RTLD_NOLOAD) != 0 && std::strcmp(file, "libcuda.so.1") == 0) return nullptr;
  return kNext(file, mode);
}
