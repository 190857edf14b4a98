// Another process announces or sends more bytes than the receiver's `ulimit -v` allows. The receiver refuses them in
// words, or forgets them. It never runs out of memory.
#include <doctest/doctest.h>
#include <sys/resource.h>

#include <fstream>
#include <future>
#include <numeric>

#include "lib/membership/group/local_node.hpp"
#include "tests/fuzz/processes.hpp"
#include "tests/support/processes.hpp"
#include "tests/support/reserved_port.hpp"
#include "transport/tcp/inbox.hpp"

namespace gossamer::test::limits_process_test {

using namespace group;  // NOLINT(google-build-using-namespace): most names below are of it

constexpr std::size_t kMiB = 1 << 20;
constexpr std::uint64_t kGroup = 1;

/// Runs body(cap) in a process of its own, more than half of whose `cap` bytes of addresses are free.
Outcome under_a_cap(const std::function<void(std::size_t)>& body) {
  const auto capped = [&](int, ForkedRanks&) {
    std::size_t pages = 0;
    std::ifstream("/proc/self/statm") >> pages;
    const std::size_t cap = 2 * pages * static_cast<std::size_t>(getpagesize()) + 256 * kMiB;
    const rlimit limit{cap, cap};
    fuzz::promise(setrlimit(RLIMIT_AS, &limit) == 0, "the cap holds");
    body(cap);
    return std::string("done");
  };
  return run_processes(1, kHangSeconds, capped).front();
}

void check_refusal(const Outcome& outcome, std::string_view what) {
  INFO(outcome.said);
  CHECK(outcome.status == Status::memory);
  CHECK(outcome.said.starts_with(what));
  CHECK(outcome.said.ends_with("ulimit -v"));
}

/// Gives a newcomer the messages make(0), make(1), … until they have more than `bytes` bytes.
void flood(LocalNode& node, std::size_t bytes, const std::function<Envelope::Content(std::uint64_t)>& make) {
  node.links().affiliate({kGroup, {}});
  for (std::size_t sent = 0, i = 0; sent <= bytes; ++i) {
    const Blob message = pack(Envelope{kGroup, make(i)});
    node.receive(2, message);
    sent += message.size();
  }
}

ControlLinks links_of_newcomer() {
  return {fuzz::identity_of(1), fuzz::listen_on_loopback(), "", 60};
}

TEST_CASE("transport tcp refuses early messages beyond half of the memory, be they long or empty") {
  for (const std::uint64_t size : {~std::uint64_t{0}, std::uint64_t{1} << 40, kMiB, std::uint64_t{0}}) {
    CAPTURE(size);
    const Outcome outcome = under_a_cap([size](std::size_t) {
      tcp::Inbox inbox(0);
      for (std::uint64_t number = 1;; ++number) inbox.arrived(inbox.begin_segment({1, number, size, 0, 0, 0}), 0);
    });
    check_refusal(outcome, "messages that have come before their calls");
  }
}

TEST_CASE("a newcomer refuses a share beyond half of the memory at the share's first bytes") {
  const Outcome outcome = under_a_cap([](std::size_t cap) {
    const Identity self = fuzz::identity_of(1);
    ControlLink link(self, 2);
    constexpr std::uint32_t kLongHead = 3;
    FrameStream other = fuzz::connect_link(link, false);
    other.send(kLongHead, bytes_in(std::array<std::uint64_t, 2>{ControlLink::kFirstKind, cap / 2 + 1}));
    std::vector<Frame> frames;
    link.read(frames, Clock::now());
  });
  check_refusal(outcome, "a member's share");
}

TEST_CASE("a newcomer refuses shares of a state that exceed half of the memory together") {
  const Outcome outcome = under_a_cap([](std::size_t cap) {
    ControlLinks links = links_of_newcomer();
    LocalNode node(links);
    flood(node, cap, [&](std::uint32_t rank) {
      return SnapshotChunk{{1, 0}, 0, rank, kMostMembers, Blob(cap / 64), {}};
    });
  });
  check_refusal(outcome, "the members' shares");
}

TEST_CASE("a newcomer stops following when the sums of steps exceed half of the memory") {
  const Outcome outcome = under_a_cap([](std::size_t cap) {
    ControlLinks links = links_of_newcomer();
    LocalNode node(links);
    flood(node, cap, [](std::uint64_t step) { return SnapshotChunk{{1, 0}, step, 0, 2, Blob(kMiB), {}}; });
    fuzz::promise(node.is_out(), "the newcomer begins anew");
  });
  CHECK(outcome.said == "done");
}

TEST_CASE("a process forgets parts of exchanges and sums of steps that lie far ahead") {
  const Outcome outcome = under_a_cap([](std::size_t cap) {
    ControlLinks links = links_of_newcomer();
    LocalNode node(links);
    flood(node, cap, [](std::uint64_t exchange) { return Gathered{2, exchange, Blob(kMiB)}; });
    std::vector<NodeId> ids(kMostLinks);
    std::iota(ids.begin(), ids.end(), 1);
    const NodeIds pending(ids);
    for (std::uint64_t step = 0; step < cap / (sizeof(NodeId) * kMostLinks); ++step) {
      node.receive(2, pack(Envelope{kGroup, Message(CommitVote{2, step, pending, {}})}));
    }
  });
  CHECK(outcome.said == "done");
}

TEST_CASE("a process makes a limited number of lines on the word of others") {
  ControlLinks links = links_of_newcomer();
  LocalNode node(links);
  const Blob contact = fuzz::some_contact().blob();
  flood(node, 4 * kMostLinks * contact.size(), [&](NodeId id) { return Referral{{2 + id, contact}}; });
  CHECK(node.links().all().size() == kMostLinks);
}

TEST_CASE("a line gives up a process that does not read") {
  const Outcome outcome = under_a_cap([](std::size_t cap) {
    const Identity self = fuzz::identity_of(1);
    ControlLink link(self, 2);
    const FrameStream deaf = fuzz::connect_link(link, true);
    const Blob answer(kMiB);
    for (std::size_t sent = 0; sent <= cap; sent += answer.size()) {
      link.send(ControlLink::kFirstKind, answer);
      link.judge(Seconds(60), Clock::now());
    }
  });
  CHECK(outcome.said == "done");
}

TEST_CASE("a stream keeps no bytes that a slow reader has taken") {
  const Outcome outcome = under_a_cap([](std::size_t cap) {
    auto [near, far] = fuzz::socket_pair();
    FrameStream writer(std::move(near), 0);
    Blob bytes(kMiB);
    for (std::size_t sent = 0; sent <= cap; sent += bytes.size()) {
      writer.send(1, bytes);
      for (; writer.unsent_bytes() > 2 * kMiB; writer.flush()) recv(far.get(), bytes.data(), bytes.size(), 0);
    }
  });
  CHECK(outcome.said == "done");
}

TEST_CASE("rank 0 ends a rendezvous at which a rank sends without end") {
  const Outcome outcome = under_a_cap([](std::size_t cap) {
    const ReservedPort port;
    const Rendezvous rendezvous = fuzz::rendezvous_of(0, 2, port);
    auto root = std::async(std::launch::async, [&] { root_rendezvous(rendezvous, fuzz::kSilent)->allgather({}); });
    fuzz::Caller member(rendezvous.ports.front());
    fuzz::take_second_seat(member);
    const fuzz::wire::Left harmless{1, 1};  // news of a parent that rank 1 does not have
    Blob news(64 * 1024);
    ByteWriter(news).put(harmless);
    for (std::size_t sent = 0; sent <= cap && !member.stream.ended(); sent += news.size()) {
      member.stream.send(fuzz::wire::left, news);
      for (; member.stream.wants_write() && !member.stream.ended(); member.stream.next()) member.stream.flush();
    }
    root.get();
  });
  INFO(outcome.said);
  CHECK(outcome.status == Status::peer);
  CHECK(outcome.in_time);
}

}  // namespace gossamer::test::limits_process_test
