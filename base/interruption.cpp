#include "base/interruption.hpp"

#include "base/deadline.hpp"
#include "base/error.hpp"

namespace gossamer {
namespace {

struct Interruption {
  int (*is_asked)() = nullptr;
  bool has_come = false;
  Clock::time_point asked{};
};

thread_local Interruption interruption_of_thread;

}  // namespace

void set_interruption(int (*is_asked)()) noexcept {
  interruption_of_thread = {.is_asked = is_asked};
}

bool is_interrupted() noexcept {
  Interruption& own = interruption_of_thread;
  if (own.is_asked != nullptr && !own.has_come && seconds_since(own.asked) > kInterruptionSeconds / 2) {
    own.asked = Clock::now();
    own.has_come = own.is_asked() != 0;
  }
  return own.has_come;
}

void expect_no_interruption() {
  if (is_interrupted()) fail(Status::peer, "the program has interrupted the wait");
}

}  // namespace gossamer
