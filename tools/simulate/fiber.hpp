#pragma once

#include <ucontext.h>

#include <cstddef>
#include <functional>

#include "tools/simulate/mapping.hpp"

namespace gossamer::simulation {

/// A function with a stack of its own, which runs in the thread of whoever resumes it. A fiber may suspend itself while
/// it handles an exception. A fiber that is destroyed before its end leaks what it owns.
class Fiber {
 public:
  /// `body` must not throw.
  explicit Fiber(std::function<void()> body);
  Fiber(Fiber&&) = delete;

  /// Runs the body until it calls suspend(), or ends.
  void resume();
  /// Only the body calls this function.
  void suspend();

 private:
  /// What the C++ runtime keeps for each thread: __cxa_eh_globals of the Itanium ABI, section 2.2.2.
  struct Exceptions {
    void* caught = nullptr;
    unsigned uncaught = 0;
  };

  static void enter();
  void swap_exceptions() noexcept;

  std::function<void()> body_;
  Mapping stack_;
  ucontext_t own_{};
  ucontext_t caller_{};
  Exceptions exceptions_;  // The fiber's while it is suspended, and the caller's while it runs.
  Bytes callers_stack_;    // Only the address sanitizer needs it.
};

}  // namespace gossamer::simulation
