#pragma once

#include <dlfcn.h>

#include <cstdlib>

#include "tests/support/paths.hpp"

namespace gossamer {

/// Loads the GPU's kernels into the program: compiled for the processor, or those of the library that GOSSAMER_KERNELS
/// names. Returns null if this fails.
inline void* load_kernels_library() {
  const char* const named = std::getenv("GOSSAMER_KERNELS");
  return dlopen(named == nullptr ? test::built_path("fake_cuda/libgossamer_cuda.so").c_str() : named, RTLD_NOW);
}

}  // namespace gossamer
