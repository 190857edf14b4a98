#include "tools/simulate/fiber.hpp"

#include <cxxabi.h>
#include <sys/mman.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "base/error.hpp"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/common_interface_defs.h>
#endif

namespace gossamer::simulation {
namespace {

constexpr std::size_t kStackBytes = std::size_t{1} << 20;
constexpr std::size_t kGuardBytes = std::size_t{64} << 10;  // A multiple of every page size.

Fiber* resumed_fiber = nullptr;  // makecontext() cannot pass a pointer.

/// Tells the address sanitizer of a change of stacks, which it would otherwise take for an overflow.
class StackChange {
 public:
#ifdef __SANITIZE_ADDRESS__
  void leave_for(Bytes stack) noexcept {
    __sanitizer_start_switch_fiber(&fake_stack_, stack.data(), stack.size());
  }
  static void end_for(Bytes stack) noexcept {
    __sanitizer_start_switch_fiber(nullptr, stack.data(), stack.size());
  }
  /// Returns the stack that has been left.
  Bytes arrive() noexcept {
    const void* bottom = nullptr;
    std::size_t bytes = 0;
    __sanitizer_finish_switch_fiber(fake_stack_, &bottom, &bytes);
    return {static_cast<const std::byte*>(bottom), bytes};
  }

 private:
  void* fake_stack_ = nullptr;
#else
  void leave_for(Bytes /*stack*/) noexcept {}
  static void end_for(Bytes /*stack*/) noexcept {}
  Bytes arrive() noexcept {
    return {};
  }
#endif
};

}  // namespace

Fiber::Fiber(std::function<void()> body) : body_(std::move(body)), stack_(kGuardBytes + kStackBytes) {
  if (mprotect(stack_.bytes().data(), kGuardBytes, PROT_NONE) != 0 || getcontext(&own_) != 0) {
    fail(Status::memory, "no stack for a simulated rank: ", std::strerror(errno), "; simulate fewer ranks");
  }
  own_.uc_stack.ss_sp = stack_.bytes().data() + kGuardBytes;
  own_.uc_stack.ss_size = kStackBytes;
  own_.uc_link = &caller_;
  makecontext(&own_, enter, 0);
}

void Fiber::enter() {
  Fiber& fiber = *resumed_fiber;
  fiber.callers_stack_ = StackChange().arrive();
  fiber.body_();
  StackChange::end_for(fiber.callers_stack_);
}

void Fiber::resume() {
  resumed_fiber = this;
  swap_exceptions();
  StackChange change;
  change.leave_for(stack_.bytes());
  swapcontext(&caller_, &own_);
  change.arrive();
  swap_exceptions();
}

void Fiber::suspend() {
  StackChange change;
  change.leave_for(callers_stack_);
  swapcontext(&own_, &caller_);
  callers_stack_ = change.arrive();
}

void Fiber::swap_exceptions() noexcept {
  std::swap(*reinterpret_cast<Exceptions*>(abi::__cxa_get_globals()), exceptions_);
}

}  // namespace gossamer::simulation
