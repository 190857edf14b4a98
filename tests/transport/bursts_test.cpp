// When BBR may start anew, in virtual time.
#include "transport/tcp/bursts.hpp"

#include <doctest/doctest.h>

namespace gossamer::tcp::bursts_test {
namespace {

struct Connection {
  Bursts bursts;
  TcpCounts counts{.is_idle = true};
  Clock::time_point now{};
  std::size_t siblings = 0;

  /// Sends a burst after a pause, and returns whether BBR has started anew for that burst.
  bool send_after(int seconds, std::size_t bytes = 100'000) {
    now += std::chrono::seconds(seconds);
    const bool restarts = bursts.is_due(bytes, now) && bursts.should_restart(counts, bytes, 1 + siblings, now);
    counts.acknowledged_bytes += bytes;
    return restarts;
  }
};

TEST_CASE("BBR starts anew before each burst on an idle connection") {
  Connection connection;
  for (int i = 0; i < 100; ++i) CHECK(connection.send_after(1));
  CHECK_FALSE(connection.send_after(0));
  CHECK_FALSE(connection.send_after(1, 100));
  connection.counts.is_idle = false;
  CHECK_FALSE(connection.send_after(1));
}

TEST_CASE("BBR is left alone for a minute after a loss or a long queue") {
  for (const bool is_loss : {false, true}) {
    Connection connection;
    connection.counts.lost_packets = is_loss ? 1 : 0;
    connection.counts.meets_long_queues = !is_loss;
    CHECK_FALSE(connection.send_after(1));
    CHECK_FALSE(connection.bursts.are_harmless());
    connection.counts.meets_long_queues = false;
    CHECK_FALSE(connection.send_after(59));
    CHECK(connection.send_after(2));
  }
}

TEST_CASE("a repetition that turns out to be needless is no loss") {
  Connection connection;
  connection.counts = {.lost_packets = 1, .is_idle = false};
  CHECK_FALSE(connection.send_after(1));
  connection.counts.lost_packets = 0;
  connection.counts.is_idle = true;
  CHECK(connection.send_after(1));
}

TEST_CASE("BBR is left alone in long transfers, however rare they are and however many connections share them") {
  CHECK_FALSE(Connection().send_after(1, 2 << 20));
  Connection shared;
  shared.siblings = 15;
  shared.send_after(1);
  for (int i = 0; i < 3; ++i) {
    CHECK_FALSE(shared.send_after(1, 20'000));  // This is the end of a transfer.
    CHECK_FALSE(shared.send_after(600));
  }
}

}  // namespace
}  // namespace gossamer::tcp::bursts_test
