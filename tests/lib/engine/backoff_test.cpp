// When a thread without work spins, yields and sleeps, in virtual time.
#include "lib/engine/backoff.hpp"

#include <doctest/doctest.h>

namespace gossamer::test::backoff_test {
namespace {

using namespace std::chrono_literals;
using Action = Backoff::Action;

struct Thread {
  /// Makes one turn without work, in which a yield takes so long.
  Action turn(Clock::duration yield = 100ns) {
    now += 100ns;
    if (backoff.spins(false)) return Action::spin;
    const Action action = backoff.choose(now, false, is_of_program);
    if (action == Action::yield) {
      now += yield;
      backoff.note_yield(yield);
    }
    return action;
  }
  /// Begins a wait, and returns the number of its turns before the first turn with this action.
  int turns_before(Action action, Clock::duration yield = 100ns) {
    backoff.reset();
    int turns = 0;
    while (turn(yield) != action) REQUIRE(++turns < 1'000'000);
    return turns;
  }

  Backoff backoff;
  bool is_of_program = true;
  Clock::time_point now{1h};
};

TEST_CASE("a thread spins only on a core of its own, and sleeps sooner if it waits for the network") {
  CHECK(Thread{{true, false}}.turns_before(Action::yield) == 0);
  CHECK(Thread{{true, true}}.turns_before(Action::yield) > 0);
  CHECK(Thread{{false, true}}.turns_before(Action::sleep) < Thread{{true, true}}.turns_before(Action::sleep));
}

TEST_CASE("beside a program that computes only the program's thread spins longer") {
  for (const bool is_of_program : {false, true}) {
    Thread thread{{true, true}, is_of_program};
    const int alone = thread.turns_before(Action::yield, 4ms);
    CHECK((thread.turns_before(Action::yield) > alone) == is_of_program);
  }
}

TEST_CASE("on a crowded core a thread sleeps in place of yielding, until the crowd may have gone") {
  Thread thread{{true, false}};
  thread.turns_before(Action::yield, 50ms);
  CHECK(thread.turn() == Action::sleep);
  thread.now += 1min;
  CHECK(thread.turn() == Action::yield);
}

}  // namespace
}  // namespace gossamer::test::backoff_test
