// A fiber begins with setcontext(). All later switches are jumps, since those need no system call.
#undef _FORTIFY_SOURCE  // its longjmp() refuses to change stacks
#include "simt.hpp"

#include <cuda_runtime.h>
#include <sanitizer/common_interface_defs.h>
#include <ucontext.h>

#include <algorithm>
#include <csetjmp>
#include <cstdio>
#include <cstdlib>
#include <span>
#include <vector>

// Null in programs without a sanitizer.
#pragma weak __sanitizer_start_switch_fiber
#pragma weak __sanitizer_finish_switch_fiber

dim3 threadIdx, blockIdx, blockDim, gridDim;

namespace simt {
namespace {

constexpr std::size_t kStackBytes = 64 << 10;

enum class State { ready, at_warp, at_block, ended };

/// Where a fiber or the scheduler goes on.
struct Place {
  std::jmp_buf jump = {};
  const void* stack = nullptr;
  std::size_t stack_bytes = 0;
};

struct Thread {
  State state = State::ended;
  unsigned mask = 0;        // of the lanes that it waits for
  std::uint64_t value = 0;  // that it has brought them
  Lanes met = {};           // and what they have brought
  Place place;
  std::vector<char> stack = std::vector<char>(kStackBytes);
};

std::vector<Thread> all_threads;  // of the largest block so far; they live on from block to block
Place scheduler;
const std::function<void()>* body = nullptr;

Thread& self() {
  return all_threads[threadIdx.x];
}

[[noreturn]] void fail(std::size_t thread, const char* mistake) {
  std::fprintf(stderr, "simt: thread %zu of block %u %s\n", thread, blockIdx.x, mistake);
  std::abort();
}

/// Tells the sanitizer that this stack is in use again, after that of `from`.
void arrive(void* sanitizer_stack, Place& from) {
  if (__sanitizer_finish_switch_fiber == nullptr) return;
  __sanitizer_finish_switch_fiber(sanitizer_stack, &from.stack, &from.stack_bytes);
}

/// Calls go(), which goes on at `to`. Returns when `to` goes on here.
template <typename Go>
void leave(Place& here, Place& to, const Go& go) {
  void* sanitizer_stack = nullptr;
  if (__sanitizer_start_switch_fiber != nullptr) {
    __sanitizer_start_switch_fiber(&sanitizer_stack, to.stack, to.stack_bytes);
  }
  if (_setjmp(here.jump) == 0) go();
  arrive(sanitizer_stack, to);
}

void change(Place& here, Place& to) {
  leave(here, to, [&to] { _longjmp(to.jump, 1); });
}

void wait(State state) {
  self().state = state;
  change(self().place, scheduler);
}

/// A fiber's function: runs a thread of each block.
void live() {
  arrive(nullptr, scheduler);
  while (true) {
    wait(State::ended);
    (*body)();
  }
}

void create(Thread& thread) {
  thread.place.stack = thread.stack.data();
  thread.place.stack_bytes = thread.stack.size();
  ucontext_t start = {};
  getcontext(&start);
  start.uc_stack.ss_sp = thread.stack.data();
  start.uc_stack.ss_size = thread.stack.size();
  makecontext(&start, live, 0);
  leave(scheduler, thread.place, [&start] { setcontext(&start); });
}

/// Whether all lanes in `mask` wait for each other.
bool have_met(std::span<const Thread> warp, unsigned mask) {
  for (unsigned lane = 0; lane < kWarp; ++lane) {
    if ((mask >> lane & 1) == 0) continue;
    if (lane >= warp.size() || warp[lane].state != State::at_warp || warp[lane].mask != mask) return false;
  }
  return true;
}

/// Lets the lanes go on that have met. Returns whether there are any.
bool release_warp(std::span<Thread> warp) {
  constexpr std::uint64_t kArbitrary = 0xCDCDCDCDCDCDCDCD;
  std::vector<Thread*> released;
  for (Thread& thread : warp) {
    if (thread.state != State::at_warp || !have_met(warp, thread.mask)) continue;
    for (unsigned lane = 0; lane < warp.size(); ++lane) {
      thread.met[lane] = (thread.mask >> lane & 1) != 0 ? warp[lane].value : kArbitrary;
    }
    released.push_back(&thread);
  }
  for (Thread* thread : released) thread->state = State::ready;
  return !released.empty();
}

/// The same for all warps of a block, and for the block as a whole.
bool release(std::span<Thread> threads) {
  if (std::ranges::all_of(threads, [](const Thread& thread) { return thread.state == State::at_block; })) {
    for (Thread& thread : threads) thread.state = State::ready;
    return true;
  }
  bool any = false;
  for (std::size_t first = 0; first < threads.size(); first += kWarp) {
    any |= release_warp(threads.subspan(first, std::min<std::size_t>(kWarp, threads.size() - first)));
  }
  return any;
}

void run_block(std::span<Thread> threads) {
  for (Thread& thread : threads) thread.state = State::ready;
  do {
    for (threadIdx.x = 0; threadIdx.x < threads.size(); ++threadIdx.x) {
      if (self().state == State::ready) change(scheduler, self().place);
    }
  } while (release(threads));
  for (std::size_t i = 0; i < threads.size(); ++i) {
    if (threads[i].state == State::at_warp) fail(i, "waits for lanes of its warp that do not come");
    if (threads[i].state == State::at_block) fail(i, "waits for threads of its block that do not come");
  }
}

}  // namespace

Lanes meet_warp(unsigned mask, std::uint64_t value) {
  if ((mask >> threadIdx.x % kWarp & 1) == 0) fail(threadIdx.x, "is not in the mask that it waits with");
  self().mask = mask;
  self().value = value;
  wait(State::at_warp);
  return self().met;
}

void meet_block() {
  wait(State::at_block);
}

void run(unsigned blocks, unsigned threads, const std::function<void()>& thread) {
  if (all_threads.size() < threads) {
    all_threads = std::vector<Thread>(threads);
    for (threadIdx.x = 0; threadIdx.x < threads; ++threadIdx.x) create(self());
  }
  body = &thread;
  gridDim = {blocks};
  blockDim = {threads};
  for (blockIdx.x = 0; blockIdx.x < blocks; ++blockIdx.x) run_block(std::span(all_threads).first(threads));
}

}  // namespace simt
