#pragma once

#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <memory>

#include "tests/members/simulator/process.hpp"

/// The files libc_*.cpp define the functions of the C library by which Gossamer reaches the world outside a process.
/// The linker prefers these definitions, so the library runs unchanged, and opens no socket.
#define SIMULATED extern "C" __attribute__((visibility("default")))

namespace gossamer::faults {

/// Only for the threads of simulated processes.
inline Process& this_process() noexcept {
  return Thread::running()->process;
}

/// Null if the descriptor is not open, or is of another kind.
template <typename Kind>
Kind* file_at(int descriptor) noexcept {
  return dynamic_cast<Kind*>(this_process().file(descriptor).get());
}

/// Turns −errno into the C library's convention.
template <typename Number>
Number result_of(Number result) noexcept {
  if (result >= 0) return result;
  errno = static_cast<int>(-result);
  return -1;
}

}  // namespace gossamer::faults
