#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <tuple>
#include <type_traits>
#include <utility>

#include "tests/support/fake_cuda.hpp"

/// Runs CUDA kernels on the processor. Blocks run one after the other. The threads of a block are fibers, which take
/// turns when they wait for each other. A thread that waits for others in vain ends the process with a sentence.
namespace simt {

inline constexpr unsigned kWarp = 32;
using Lanes = std::array<std::uint64_t, kWarp>;  ///< a value of each lane of a warp

/// Waits until all lanes in `mask` of the calling thread's warp have called this with the same mask. Returns their
/// values; those of other lanes are arbitrary.
Lanes meet_warp(unsigned mask, std::uint64_t value);
/// Waits until all threads of the block have called this.
void meet_block();

/// Runs `thread` once for every thread of every block. One kernel runs at a time, which the fake driver sees to.
void run(unsigned blocks, unsigned threads, const std::function<void()>& thread);

/// The error of the calling thread's last launch.
inline thread_local int last_error = 0;

/// kKernel<<<blocks, threads, 0, stream>>>(arguments...)
template <auto kKernel, typename... Arguments>
void launch(unsigned blocks, unsigned threads, void* stream, Arguments... arguments) {
  static_assert((std::is_trivially_copyable_v<Arguments> && ...));
  struct Launch {
    unsigned blocks;
    unsigned threads;
    std::tuple<Arguments...> arguments;
  };
  const Launch launch = {blocks, threads, {arguments...}};
  const auto carry_out = [](void* copy) {
    const Launch& work = *static_cast<const Launch*>(copy);
    run(work.blocks, work.threads, [&work] { std::apply(kKernel, work.arguments); });
  };
  last_error = fake_cuda_enqueue(stream, carry_out, &launch, sizeof(launch));
}

}  // namespace simt
