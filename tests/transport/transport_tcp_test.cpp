#include <doctest/doctest.h>
#include <linux/filter.h>
#include <sys/socket.h>

#include <cstdlib>
#include <deque>
#include <fstream>

#include "net/contact.hpp"
#include "net/frame_stream.hpp"
#include "tests/support/reserved_port.hpp"
#include "tests/transport/transport_conformance.hpp"
#include "tests/transport/transport_failures.hpp"
#include "tests/transport/transport_processes.hpp"
#include "transport/tcp/operation.hpp"

namespace gossamer::test::transport_tcp_test {
namespace {

std::unique_ptr<Endpoint> open_tcp(std::string_view text, int rank = 0, const std::string& interface = "") {
  const TransportEntry& entry = find_transport("tcp");
  const EndpointContext context{.rank = rank, .size = 4, .interface = interface};
  return entry.open(Options("transport tcp", Spec::parse(text), entry.keys), context);
}

/// Where a port scan would find the endpoint: all but its secrets.
Contact contact_of(const Endpoint& endpoint) {
  const std::vector<std::byte> address = endpoint.address();
  return Contact::from_blob(Bytes(address).subspan(16));
}

/// Two connected endpoints, both used by one thread.
struct Pair {
  explicit Pair(std::string_view spec = "tcp") : zero(open_tcp(spec, 0)), one(open_tcp(spec, 1)) {
    zero->connect(1, one->address(), true);
    one->connect(0, zero->address(), true);
  }
  template <typename Condition>
  void progress_until(Condition condition, std::string_view what) const {
    const Deadline deadline = Deadline::in(World::kPatienceSeconds);
    while (!condition()) {
      zero->progress();
      one->progress();
      expect(!deadline.expired(), "waited in vain for ", what);
    }
  }
  void complete(const Transfer& transfer, std::string_view what) const {
    progress_until([&] { return transfer.state == Transfer::State::done; }, what);
    expect(transfer.status == Status::ok, what, " ended with status ", static_cast<int>(transfer.status));
  }
  void exchange(std::size_t size) const {
    conformance::Outgoing out(size, 1);
    conformance::Incoming in(size);
    zero->send(1, 7, out.buffer, out.transfer);
    one->receive(0, 7, in.buffer, in.transfer);
    complete(in.transfer, "a receive");
    complete(out.transfer, "a send");
    conformance::expect_pattern(in.received(), size, 1, "exchange");
  }

  std::unique_ptr<Endpoint> zero;
  std::unique_ptr<Endpoint> one;
};

TEST_CASE("tcp conformance over several connections, and with small buffers") {
  for (const char* transport : {"tcp:connections=5", "tcp:connections=3,buffer_kib=128"}) {
    for (const ConformanceCase& conformance : conformance_cases()) {
      const std::string name = sentence(transport, ": ", conformance.name);
      SUBCASE(name.c_str()) {
        CHECK_NOTHROW(run_processes(conformance.ranks, [&](World& world) {
          world.open(transport);
          conformance.run(world);
        }));
      }
    }
  }
}

TEST_CASE("tcp: sends that may wait leave with the next progress, in their order, and nobody sleeps before") {
  for (const char* transport : {"tcp", "tcp:connections=3"}) {
    const Pair pair(transport);
    pair.exchange(1);
    constexpr std::array<std::size_t, 5> kLengths = {7, 0, 1009, 100003, 1};
    std::deque<conformance::Outgoing> sent;
    for (std::uint32_t i = 0; i < 41; ++i) {
      conformance::Outgoing& out = sent.emplace_back(kLengths[i % kLengths.size()], i);
      out.transfer.may_wait = i % 3 != 2;
      pair.zero->send(1, 7, out.buffer, out.transfer);
    }
    CHECK(sent.front().transfer.state == Transfer::State::pending);
    CHECK_FALSE(pair.zero->arm());
    CHECK(pair.zero->progress());
    CHECK(sent.front().transfer.state == Transfer::State::done);
    CHECK(pair.zero->arm());
    for (std::uint32_t i = 0; i < sent.size(); ++i) {
      conformance::Incoming in(sent[i].buffer.size());
      pair.one->receive(0, 7, in.buffer, in.transfer);
      pair.complete(in.transfer, "a receive");
      pair.complete(sent[i].transfer, "a send");
      conformance::expect_pattern(in.received(), in.buffer.size(), i, transport);
    }
  }
}

TEST_CASE("tcp: a killed peer is noticed, calls go on, and the endpoint closes in time") {
  for (const char* transport : {"tcp", "tcp:connections=4"}) {
    INFO(transport);
    CHECK_NOTHROW(run_processes(
        2, [&](World& world) { survives_a_killed_peer(world, transport, Hosts::same, true); }, 1));
  }
}

TEST_CASE("tcp: an endpoint closes in time while its peer is stopped") {
  CHECK_NOTHROW(run_processes(2, [&](World& world) {
    world.open("tcp");
    std::vector<conformance::Outgoing> out;
    for (std::uint32_t i = 0; i < 40; ++i) out.emplace_back(300000, i);
    world.barrier();
    if (world.rank() == 1) {
      ::usleep(1500000);
      return;
    }
    for (std::uint32_t i = 0; i < out.size(); ++i) world.send(1, i, out[i].buffer, out[i].transfer);
    for (conformance::Outgoing& message : out) world.endpoint().abandon(message.transfer);
    close_in_time(world);
  }));
}

TEST_CASE("tcp: the buffer of an abandoned transfer is neither written nor read again") {
  constexpr std::size_t kSize = std::size_t{24} << 20;  // more than the system holds
  const Pair pair("tcp:buffer_kib=64");
  conformance::Outgoing out(kSize, 3);
  conformance::Incoming in(kSize);
  pair.one->receive(0, 1, in.buffer, in.transfer);
  pair.zero->send(1, 1, out.buffer, out.transfer);
  pair.progress_until([&] { return in.buffer[0] != std::byte{0} || in.buffer[1] != std::byte{0}; }, "the first bytes");
  REQUIRE(in.transfer.state == Transfer::State::pending);
  REQUIRE(out.transfer.state == Transfer::State::pending);

  SUBCASE("a receive") {
    pair.one->abandon(in.transfer);
    std::ranges::fill(in.buffer, std::byte{0});
    pair.complete(out.transfer, "the send");
    pair.exchange(1000);
    CHECK(std::ranges::count(in.buffer, std::byte{0}) == static_cast<std::ptrdiff_t>(kSize));
  }
  SUBCASE("a send, whose message still comes as it was") {
    pair.zero->abandon(out.transfer);
    std::ranges::fill(out.buffer, std::byte{0});
    pair.complete(in.transfer, "the receive");
    CHECK_NOTHROW(conformance::expect_pattern(in.received(), kSize, 3, "an abandoned message"));
  }
}

TEST_CASE("tcp: messages that nobody asks for wait with their sender, and none is lost") {
  constexpr std::size_t kSize = std::size_t{8} << 20;
  constexpr std::uint64_t kMessages = 12;
  for (const char* transport : {"tcp", "tcp:connections=3"}) {
    INFO(transport);
    const Pair pair(transport);
    conformance::Outgoing out(kSize, 3);
    std::vector<Transfer> sends(kMessages);
    for (std::uint64_t i = 0; i < kMessages; ++i) pair.zero->send(1, i, out.buffer, sends[i]);
    for (int idle = 0; idle < 1000;) idle = pair.zero->progress() || pair.one->progress() ? 0 : idle + 1;
    CHECK(sends.back().state == Transfer::State::pending);
    conformance::Incoming in(kSize);
    for (std::uint64_t i = kMessages; i-- > 0;) {
      in.transfer = {};
      pair.one->receive(0, i, in.buffer, in.transfer);
      pair.complete(in.transfer, "a receive");
      CHECK_NOTHROW(conformance::expect_pattern(in.received(), kSize, 3, "a message that has waited"));
    }
  }
}

/// Connects to the endpoint as somebody who has found its port, and says `bytes`.
Fd call_as_stranger(const Contact& contact, std::string_view bytes) {
  Fd socket = start_connect(contact.candidates(true).front());
  const Deadline deadline = Deadline::in(10);
  while (connect_result(socket) == EINPROGRESS && !deadline.expired()) ::usleep(1000);
  expect(connect_result(socket) == 0, "a stranger cannot connect");
  expect(::send(socket.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL) == static_cast<ssize_t>(bytes.size()),
         "a stranger cannot send");
  return socket;
}

bool is_turned_away(const Fd& stranger) {
  char byte = 0;
  const ssize_t got = ::recv(stranger.get(), &byte, 1, MSG_DONTWAIT);
  return got == 0 || (got < 0 && errno != EAGAIN);
}

/// A hello as ranks say it, with a number that is guessed.
std::string forged_hello(std::uint64_t token, std::int32_t rank, std::uint32_t line) {
  std::string bytes = "GSM1";
  const auto add = [&](const auto& value) { bytes.append(reinterpret_cast<const char*>(&value), sizeof value); };
  add(std::uint32_t{1});
  add(std::uint32_t{16});
  add(token);
  add(rank);
  add(line);
  return bytes;
}

TEST_CASE("tcp: strangers are turned away, and ranks go on") {
  const Pair pair;
  const Contact contact = contact_of(*pair.one);
  pair.exchange(100);
  std::vector<Fd> strangers;
  for (const std::string& bytes :
       {std::string("GET / HTTP/1.1\r\nHost: x\r\n\r\n"), std::string(100000, '\xFF'),
        std::string("GSM1\1\0\0\0\xFF\xFF\xFF\xFF", 12), forged_hello(contact.token + 1, 0, 9), forged_hello(0, 0, 0),
        forged_hello(contact.token, 5, 9), forged_hello(contact.token, -1, 9),
        forged_hello(contact.token, 0, 1U << 31)}) {
    strangers.push_back(call_as_stranger(contact, bytes));
  }
  pair.progress_until([&] { return std::ranges::all_of(strangers, is_turned_away); }, "strangers to be turned away");
  pair.exchange(1 << 20);
}

TEST_CASE("tcp: strangers who say nothing take no more than so many connections") {
  const Pair pair;
  const Contact contact = contact_of(*pair.one);
  pair.exchange(100);
  std::vector<Fd> strangers;
  for (int i = 0; i < 150; ++i) {
    strangers.push_back(call_as_stranger(contact, "GSM1"));
    pair.one->progress();
  }
  pair.progress_until([&] { return is_turned_away(strangers.front()); }, "the oldest stranger to be turned away");
  CHECK_FALSE(is_turned_away(strangers.back()));
  pair.exchange(1 << 20);
}

TEST_CASE("tcp listens on a port of the range that is asked for, or that the site has set for UCX") {
  const auto port = [](const Endpoint& endpoint) { return int{contact_of(endpoint).port}; };
  const ReservedPort own(3);
  const auto first = open_tcp(sentence("tcp:ports=", own.number(0), "-", own.number(2)));
  const auto second = open_tcp(sentence("tcp:ports=", own.number(0), "-", own.number(2)));
  CHECK(port(*first) >= own.number(0));
  CHECK(port(*first) <= own.number(2));
  CHECK(port(*first) != port(*second));
  const std::string taken = sentence("tcp:ports=", port(*first));
  CHECK_THROWS_WITH_AS(open_tcp(taken), doctest::Contains("cannot listen"), Error);
  const ReservedPort site(10);
  setenv("UCX_TCP_PORT_RANGE", sentence(site.number(0), "-", site.number(9)).c_str(), 1);
  const auto third = open_tcp("tcp");
  setenv("UCX_TCP_PORT_RANGE", "many", 1);
  CHECK_THROWS_WITH_AS(open_tcp("tcp"), doctest::Contains("UCX_TCP_PORT_RANGE is 'many'"), Error);
  unsetenv("UCX_TCP_PORT_RANGE");
  CHECK(port(*third) >= site.number(0));
  CHECK(port(*third) <= site.number(9));
}

TEST_CASE("tcp: the description says if the kernel cuts a buffer") {
  long most_bytes = 0;
  std::ifstream("/proc/sys/net/core/wmem_max") >> most_bytes;  // Some containers hide the setting.
  const std::string text = open_tcp("tcp:buffer_kib=1048576")->describe();
  const std::string words =
      sentence("wmem_max cuts a buffer from 1048576 to ", most_bytes > 0 ? sentence(most_bytes / 1024, " KiB") : "");
  CHECK_MESSAGE((text.find(words) != std::string::npos) == (most_bytes < (1 << 30) - 1), text);
  CHECK(open_tcp("tcp:buffer_kib=64")->describe().find("cuts") == std::string::npos);
}

TEST_CASE("tcp: options it cannot follow are errors with the reason") {
  CHECK_THROWS_WITH_AS(open_tcp("tcp:connections=0"), doctest::Contains("connections"), Error);
  CHECK_THROWS_WITH_AS(open_tcp("tcp:ports=9-3"), doctest::Contains("ports"), Error);
  CHECK_THROWS_WITH_AS(open_tcp("tcp:congestion=nosuch"), doctest::Contains("reno"), Error);
  CHECK_THROWS_WITH_AS(open_tcp("tcp:buffer_kib=63"), doctest::Contains("buffer_kib"), Error);
  CHECK_THROWS_WITH_AS(open_tcp("tcp", 0, "nosuch0"), doctest::Contains("nosuch0"), Error);
  CHECK_NOTHROW(open_tcp("tcp:congestion=reno", 0, "lo"));
}

TEST_CASE("tcp: bytes that are no address are refused, naming the rank") {
  const auto endpoint = open_tcp("tcp");
  std::vector<std::byte> address = endpoint->address();
  CHECK(address.size() <= SharedBoard::kAddress);
  CHECK_THROWS_WITH_AS(endpoint->connect(3, {}, true), doctest::Contains("rank 3 sent 0 bytes"), Error);
  address[2] ^= std::byte{1};
  CHECK_THROWS_WITH_AS(endpoint->connect(3, address, true), doctest::Contains("no tcp address"), Error);
}

TEST_CASE("tcp: the last message of a rank that has left may come behind the late welcome of a further connection") {
  constexpr std::uint32_t kWelcome = 2;
  const std::unique_ptr<Endpoint> zero = open_tcp("tcp:connections=2", 0);
  const Fd listener = listen_on(0);  // The test plays rank 1.
  std::vector<std::byte> address = zero->address();
  std::ranges::copy(Contact::of_listener(local_port(listener), "").blob(), address.begin() + 16);
  const Bytes answer = Bytes(address).subspan(8, 8);
  zero->connect(1, address, true);
  const Deadline deadline = Deadline::in(World::kPatienceSeconds);
  const auto take_call = [&] {
    Fd socket;
    for (; !socket.valid() && !deadline.expired(); socket = accept_on(listener)) zero->progress();
    FrameStream stream(std::move(socket), 100);
    while (!stream.next() && !deadline.expired()) zero->progress();
    return stream;
  };
  FrameStream first = take_call();
  first.send(kWelcome, answer);
  FrameStream second = take_call();
  Transfer receive;
  zero->receive(1, 7, {}, receive);
  first.disconnect();
  for (int turn = 0; turn < 1000; ++turn) zero->progress();

  SUBCASE("the message comes") {
    second.send(kWelcome, answer);
    const tcp::Head message{.tag = 7, .number = 1, .size = 0, .offset = 0, .length = 0, .after = 0};
    ::send(second.fd(), &message, sizeof message, MSG_NOSIGNAL);
    second.disconnect();
    while (receive.state == Transfer::State::pending && !deadline.expired()) zero->progress();
    CHECK(receive.status == Status::ok);
  }
  SUBCASE("no welcome comes") {
    second.disconnect();
    while (receive.state == Transfer::State::pending && !deadline.expired()) zero->progress();
    CHECK(receive.status == Status::peer);
  }
  CHECK(receive.state == Transfer::State::done);
}

/// All packets that come for this process's TCP connections are lost from now on.
void drop_all_packets() {
  sock_filter drop = BPF_STMT(BPF_RET | BPF_K, 0);
  const sock_fprog filter{1, &drop};
  for (int fd = STDERR_FILENO + 1; fd < 1024; ++fd) {
    int protocol = 0;
    socklen_t length = sizeof protocol;
    if (getsockopt(fd, SOL_SOCKET, SO_PROTOCOL, &protocol, &length) != 0 || protocol != IPPROTO_TCP) continue;
    REQUIRE(setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) == 0);
  }
}

TEST_CASE("where calls wait long for a late rank, tcp still gives up on a rank that is out of reach") {
  constexpr double kTimeoutSeconds = 1;
  const TransportEntry& entry = find_transport("tcp");
  Pair pair;
  for (const int rank : {0, 1}) {
    const EndpointContext context{
        .rank = rank, .size = 2, .interface = "", .timeout_seconds = kTimeoutSeconds, .call_timeout_seconds = 1800};
    (rank == 0 ? pair.zero : pair.one) = entry.open(Options("transport tcp", {}, entry.keys), context);
  }
  pair.zero->connect(1, pair.one->address(), true);
  pair.one->connect(0, pair.zero->address(), true);
  pair.exchange(100);

  constexpr std::size_t kMoreThanBuffers = std::size_t{32} << 20;
  conformance::Outgoing out(kMoreThanBuffers, 1);
  conformance::Incoming in(kMoreThanBuffers);
  pair.zero->send(1, 8, out.buffer, out.transfer);
  for (const Deadline late = Deadline::in(3 * kTimeoutSeconds); !late.expired(); usleep(1000)) pair.zero->progress();
  pair.one->receive(0, 8, in.buffer, in.transfer);
  pair.complete(in.transfer, "the receive of a late rank");
  pair.complete(out.transfer, "the send to a late rank");

  drop_all_packets();
  pair.zero->send(1, 9, out.buffer, out.transfer);
  pair.progress_until([&] { return usleep(1000), out.transfer.state == Transfer::State::done; }, "the loss");
  CHECK(out.transfer.status == Status::peer);
}

TEST_CASE("tcp says how ranks are connected") {
  const Pair pair("tcp:connections=3,congestion=reno");
  pair.exchange(100);
  const auto says_all = [&] {
    const std::string text = pair.zero->describe();
    return text.find("rank 1: 3 connections to 127.0.0.1") != std::string::npos &&
           text.find("reno") != std::string::npos;
  };
  CHECK_NOTHROW(pair.progress_until(says_all, "three connections in the description"));
}

}  // namespace
}  // namespace gossamer::test::transport_tcp_test
