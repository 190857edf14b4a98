// Who counts as alive or lost, in virtual time.
#include "lib/membership/group/liveness.hpp"

#include <doctest/doctest.h>

namespace gossamer::group::liveness_test {
namespace {

using namespace std::chrono_literals;
using Changes = std::vector<Reach>;

constexpr Clock::time_point kStart{1h};
constexpr Liveness::Connections kBoth{.can_send = true, .can_receive = true, .outgoing_since = kStart};

Liveness alive() {
  Liveness liveness(kStart);
  liveness.set_hearing(true);
  liveness.take({.hears = true});
  REQUIRE(liveness.judge(kBoth, false, kStart) == Changes{Reach::alive});
  return liveness;
}

TEST_CASE("a node is lost as soon as heartbeats are missing in either direction, and alive when they pass again") {
  for (const bool is_deaf : {false, true}) {
    Liveness liveness = alive();
    liveness.set_hearing(!is_deaf);
    liveness.take({.hears = is_deaf});
    CHECK(liveness.judge(kBoth, false, kStart) == Changes{Reach::lost});
    CHECK(liveness.judge(kBoth, false, kStart + 1h).empty());
    liveness.set_hearing(true);
    liveness.take({.hears = true});
    CHECK(liveness.judge(kBoth, false, kStart + 1h) == Changes{Reach::alive});
  }
}

TEST_CASE("a gap between two verdicts is reported as a loss, once") {
  Liveness liveness = alive();
  liveness.note_gap();
  CHECK(liveness.judge(kBoth, false, kStart) == Changes{Reach::lost, Reach::alive});
  CHECK(liveness.judge(kBoth, false, kStart).empty());
}

TEST_CASE("the first connections get time, unless the other node refuses them") {
  const auto verdict = [](Liveness::Connections connections, Clock::duration after) {
    return Liveness(kStart).judge(connections, false, kStart + after);
  };
  CHECK(verdict({}, 2s).empty());
  CHECK(verdict({}, 1min) == Changes{Reach::lost});
  CHECK(Liveness(kStart, 2min).judge({}, false, kStart + 1min).empty());
  CHECK(Liveness(kStart, 2min).judge({}, false, kStart + 3min) == Changes{Reach::lost});
  CHECK(verdict({.has_failed_to_call = true}, 100ms).empty());
  CHECK(verdict({.has_failed_to_call = true}, 2s) == Changes{Reach::lost});
  CHECK(verdict({.can_receive = true, .has_failed_to_call = true}, 2s).empty());
  CHECK(verdict({.has_failed_to_call = true, .is_refused = true}, 0s) == Changes{Reach::lost});
}

TEST_CASE("only a lenient node waits for the last frames of a node to which it cannot send") {
  constexpr Liveness::Connections kEnding{.can_receive = true, .outgoing_since = kStart};
  CHECK(alive().judge(kEnding, false, kStart) == Changes{Reach::lost});
  CHECK(alive().judge(kEnding, true, kStart).empty());
  CHECK(alive().judge(kEnding, true, kStart + 1min) == Changes{Reach::lost});
}

TEST_CASE("an allowed pause and this node's own absence are no lateness") {
  Liveness liveness = alive();
  CHECK(liveness.lateness(kStart + 5s) == 5s);
  liveness.excuse(2s, kStart + 5s);
  CHECK(liveness.lateness(kStart + 5s) == 3s);
  liveness.hear(kStart + 10s);
  liveness.allow_pause(4s, kStart + 10s);
  CHECK(liveness.lateness(kStart + 15s) == 1s);
  liveness.allow_pause(0s, kStart + 13s);  // The other node has been silent with leave until now.
  CHECK(liveness.lateness(kStart + 15s) == 2s);
}

}  // namespace
}  // namespace gossamer::group::liveness_test
