// What several connections do to the order of messages.
#include <doctest/doctest.h>

#include <deque>
#include <random>

#include "tests/transport/transport_conformance.hpp"
#include "transport/tcp/inbox.hpp"
#include "transport/tcp/outbox.hpp"

namespace gossamer::test::order_tcp_test {
namespace {

using conformance::Incoming;
using conformance::Outgoing;

/// A connection that keeps the order of its segments, as TCP does.
using Line = std::deque<tcp::Segment>;

void deliver(const tcp::Segment& segment, tcp::Inbox& inbox) {
  tcp::Message& message = inbox.begin_segment(segment.head);
  if (message.target != nullptr) {
    std::ranges::copy(segment.send->data.subspan(segment.head.offset, segment.head.length),
                      message.target + segment.head.offset);
  }
  inbox.arrived(message, segment.head.length);
}

/// Sends messages of few tags over lines that are emptied in random order, with receives posted meanwhile.
void expect_order(std::uint32_t seed) {
  constexpr std::uint32_t kMessages = 60;
  std::minstd_rand random(seed);
  const auto below = [&](std::size_t limit) { return random() / 7 % limit; };
  tcp::Outbox outbox(1);
  tcp::Inbox inbox(0);
  std::vector<Outgoing> out;
  std::vector<std::uint64_t> tags;
  for (std::uint32_t i = 0; i < kMessages; ++i) {
    out.emplace_back(below(5) == 0 ? 0 : below(900), i);
    tags.push_back(below(4));
  }
  for (std::uint32_t i = 0; i < kMessages; ++i) outbox.post(tags[i], out[i].buffer, {}, out[i].transfer);

  std::array<Line, 4> lines;
  for (tcp::Segment segment; outbox.take(segment, 200);) lines[below(lines.size())].push_back(segment);
  std::vector<Incoming> in(kMessages, Incoming(1000));
  std::uint32_t posted = 0;
  const auto is_empty = [](const Line& line) { return line.empty(); };
  while (posted < kMessages || !std::ranges::all_of(lines, is_empty)) {
    if (posted < kMessages && below(3) == 0) {
      inbox.post(tags[posted], in[posted].buffer, in[posted].transfer);
      ++posted;
    }
    Line& line = lines[below(lines.size())];
    if (line.empty()) continue;
    deliver(line.front(), inbox);
    line.pop_front();
  }
  for (std::uint32_t i = 0; i < kMessages; ++i) {
    expect(in[i].transfer.state == Transfer::State::done, "seed ", seed, ": message ", i, " has not come");
    conformance::expect_pattern(in[i].received(), out[i].buffer.size(), i, sentence("seed ", seed, ", message ", i));
  }
}

TEST_CASE("tcp: equal tags keep their order whichever connection is faster") {
  for (std::uint32_t seed = 1; seed <= 300; ++seed) CHECK_NOTHROW(expect_order(seed));
}

TEST_CASE("tcp: a second message with the same number is corrupt") {
  for (const std::uint32_t after : {0U, 1U}) {
    tcp::Inbox inbox(0);
    const tcp::Head second{.tag = 1, .number = 2, .size = 0, .offset = 0, .length = 0, .after = after};
    inbox.arrived(inbox.begin_segment(second), 0);
    CHECK_THROWS_AS(inbox.begin_segment(second), Error);
  }
}

TEST_CASE("tcp: heads that no rank sends are corrupt") {
  const tcp::Head good{.tag = 1, .number = 1, .size = 100, .offset = 0, .length = 50, .after = 0};
  const auto refuses = [&](auto change) {
    tcp::Inbox inbox(0);
    inbox.begin_segment(good);
    tcp::Head head = good;
    head.offset = 50;
    change(head);
    CHECK_THROWS_AS(inbox.begin_segment(head), Error);
  };
  refuses([](tcp::Head& head) { head.size = 99; });
  refuses([](tcp::Head& head) { head.tag = 2; });
  refuses([](tcp::Head& head) { head.offset = 51; });
  refuses([](tcp::Head& head) { head.offset = ~std::uint64_t{0}; });
  refuses([](tcp::Head& head) { head.length = ~std::uint32_t{0}; });
  refuses([](tcp::Head& head) { head.number = 0; });
  refuses([](tcp::Head& head) { head.number = ~std::uint64_t{0}; });
  refuses([](tcp::Head& head) { head.number = head.after = 2; });
}

}  // namespace
}  // namespace gossamer::test::order_tcp_test
