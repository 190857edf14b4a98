#pragma once

#include <cstddef>

#include "base/bytes.hpp"

/// A cache line takes up to half a microsecond from one core to another. These functions ask for lines early.
namespace gossamer {

inline constexpr std::size_t kCacheLine = 64;

/// Takes the line away from all other cores. A core that reads a line and then writes it would otherwise ask twice:
/// first for a shared copy, and then for the only copy.
inline void prefetch_for_writing(const std::byte& place) noexcept {
#ifdef __x86_64__
  asm volatile("prefetchw %0" : : "m"(place));  // Without -mprfchw the builtin would fetch a shared copy.
#elif defined(__aarch64__)
  asm volatile("prfm pstl1keep, %0" : : "Q"(place));  // GCC may drop a function that only calls the builtin.
#else
  __builtin_prefetch(&place, 1);
#endif
}

inline void prefetch_for_writing(Bytes memory) noexcept {
  for (std::size_t at = 0; at < memory.size(); at += kCacheLine) prefetch_for_writing(memory[at]);
}

[[gnu::always_inline]] inline void prefetch_for_reading(Bytes memory) noexcept {
  for (std::size_t at = 0; at < memory.size(); at += kCacheLine) __builtin_prefetch(&memory[at]);
}

}  // namespace gossamer
