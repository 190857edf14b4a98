// Whom a timeout names, when messages take longer than the timeout. Rank 1 is played by the thread that drives rank 0,
// so that no test depends on how busy the machine is.
#include <doctest/doctest.h>
#include <unistd.h>

#include "lib/engine/call.hpp"
#include "tests/support/inproc.hpp"

namespace gossamer::test::answers_test {
namespace {

constexpr double kTimeoutSeconds = 0.2;
constexpr int kMessageMicroseconds = 10'000;
constexpr std::uint64_t kLast = 1'000'000;  // the tag of the message that comes last, or never

struct Pair {
  CoroutineHome frames;
  MessageMemory memory;
  std::unique_ptr<Endpoint> endpoint = open_inproc(0, 2);
  std::unique_ptr<Endpoint> other = open_inproc(1, 2);
  Engine engine{memory, *endpoint, nullptr, {.rank = 0, .timeout_seconds = kTimeoutSeconds, .progress_thread = false}};

  Pair() {
    endpoint->connect(1, other->address(), true);
    other->connect(0, endpoint->address(), true);
  }
  [[nodiscard]] CoroutineHome& home() noexcept { return frames; }

  void send(std::uint64_t tag) const {
    const char message = 1;
    Transfer sent;
    other->send(0, tag, std::as_bytes(std::span(&message, 1)), sent);
    expect(sent.state == Transfer::State::done, "nobody receives message ", tag);
  }
};

/// `comes_after_microseconds`: when rank 1 sends the message; 0: when somebody else has it send.
Task receive(Call& call, Pair& pair, std::uint64_t tag, int comes_after_microseconds) {
  char received = 0;
  Flight flight(pair.engine);
  flight.receive(1, tag, std::as_writable_bytes(std::span(&received, 1)));
  if (comes_after_microseconds > 0) {
    ::usleep(static_cast<unsigned>(comes_after_microseconds));
    pair.send(tag);
  }
  co_await flight.done(call);
}

/// One call waits for a message of rank 1, from which others get `messages` before. `renewed`: the others are new calls
/// each time.
Task hear_of_others(Pair& pair, std::uint64_t messages, bool renewed) {
  Call waiting(pair.engine, "waiting");
  Call other(pair.engine, "other");
  waiting.begin("all-reduce", {});
  other.begin("all-reduce", {});
  Task last = receive(waiting, pair, kLast, 0);
  last.start();
  bool failed = false;
  for (std::uint64_t i = 0; i < messages && !failed; ++i) {
    if (renewed) other.begin("all-reduce", {});
    Task next = receive(other, pair, i, kMessageMicroseconds);
    next.start();
    try {
      co_await next.joined();
    } catch (const Error&) {
      failed = true;
    }
  }
  if (!failed) pair.send(kLast);
  co_await last.joined();
}

constexpr std::uint64_t kThreeTimeouts = 3 * 1'000'000 * kTimeoutSeconds / kMessageMicroseconds;

}  // namespace

TEST_CASE("a message may queue behind others of its rank for longer than the timeout") {
  Pair pair;
  CHECK_NOTHROW(pair.engine.run(pair.frames, hear_of_others(pair, kThreeTimeouts, false)));
}

TEST_CASE("a rank that stays away from a call is named, although it joins others") {
  Pair pair;
  try {
    pair.engine.run(pair.frames, hear_of_others(pair, 10 * kThreeTimeouts, true));
    FAIL("no timeout");
  } catch (const Error& error) {
    CHECK(error.status() == Status::timeout);
    CHECK(std::string(error.what()).find("rank 1 did not answer rank 0") != std::string::npos);
    CHECK(std::string(error.what()).find("all-reduce of 'waiting'") != std::string::npos);
  }
}

}  // namespace gossamer::test::answers_test
