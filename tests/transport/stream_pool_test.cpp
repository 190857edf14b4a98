#include "transport/tcp/stream_pool.hpp"

#include <doctest/doctest.h>

#include <deque>
#include <random>

#include "tests/transport/transport_conformance.hpp"

namespace gossamer::test::stream_pool_test {
namespace {

using Endpoints = std::array<std::unique_ptr<Endpoint>, 2>;

/// The pools of two processes, whose names are 1 and 2.
struct Pools {
  void connect(const Secret& secret = {}) const {
    std::array<int, 2> ends{};
    REQUIRE(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()) == 0);
    std::array streams{FrameStream(Fd(ends[0]), 0), FrameStream(Fd(ends[1]), 0)};
    streams[0].encrypt(secret, TlsRole::client);
    streams[1].encrypt(secret, TlsRole::server);
    for (const std::size_t side : {1, 0, 1}) streams[side].next();
    for (const std::size_t side : {0, 1}) of[side]->add(2 - side, std::move(streams[side]));
  }
  [[nodiscard]] Endpoints open() const {
    const TransportEntry& entry = find_transport("tcp");
    Endpoints both;
    for (const std::size_t side : {0, 1}) {
      const EndpointContext context{.rank = static_cast<int>(side), .size = 2, .interface = "", .streams = of[side]};
      both[side] = entry.open(Options("transport tcp", {}, entry.keys), context);
    }
    return both;
  }

  std::array<std::shared_ptr<tcp::StreamPool>, 2> of{std::make_shared<tcp::StreamPool>(1, 0),
                                                     std::make_shared<tcp::StreamPool>(2, 0)};
};

/// Sends three messages that are marked by `session`. Returns how many have arrived when the endpoints halt.
int run_session(const Pools& pools, unsigned session, std::mt19937& random) {
  const Endpoints both = pools.open();
  const bool is_whole = session % 4 == 3;
  const bool has_receiver = is_whole || random() % 4 != 0;
  both[0]->connect(1, both[1]->address(), false);
  if (has_receiver) both[1]->connect(0, both[0]->address(), false);
  std::deque<conformance::Outgoing> sent;
  std::deque<conformance::Incoming> received;
  for (const std::size_t size : {random() % 700'000, random() % 2, random() % 50'000}) {
    conformance::Outgoing& out = sent.emplace_back(size, session);
    conformance::Incoming& in = received.emplace_back(size);
    both[0]->send(1, 7, out.buffer, out.transfer);
    if (has_receiver) both[1]->receive(0, 7, in.buffer, in.transfer);
  }
  const auto is_done = [](const conformance::Incoming& in) { return in.transfer.state == Transfer::State::done; };
  for (auto turns = is_whole ? 100'000 : random() % 12; turns > 0 && !std::ranges::all_of(received, is_done); --turns) {
    both[random() % 2]->progress();
  }
  for (const auto& endpoint : both) endpoint->halt();
  for (std::size_t i = 0; i < sent.size(); ++i) {
    if (is_done(received[i]))
      conformance::expect_pattern(received[i].received(), sent[i].buffer.size(), session, "a session");
  }
  return static_cast<int>(std::ranges::count_if(received, is_done));
}

TEST_CASE("an endpoint gets only the messages of its own session, wherever the earlier sessions were cut") {
  std::mt19937 random(1);
  for (const Secret& secret : {Secret(), Secret(key_from("sixteen letters!"), Secret::Origin::given)}) {
    for (const int connections : {1, 3}) {
      const Pools pools;
      for (int i = 0; i < connections; ++i) pools.connect(secret);
      int cut = 0;
      for (unsigned session = 0; session < 60; ++session) {
        INFO("seed 1, ", connections, " connections, session ", session);
        const int arrived = run_session(pools, session, random);
        if (session % 4 == 3) REQUIRE(arrived == 3);
        cut += 3 - arrived;
      }
      CHECK(cut > 0);
      CHECK(pools.of[0]->lacking(2) == 0);
    }
  }
}

TEST_CASE("a pool asks for another connection when the other process has closed an idle one") {
  const Pools pools;
  pools.connect();
  CHECK(pools.of[0]->lacking(2) == 0);
  pools.of[1]->drop(1);
  CHECK(pools.of[0]->lacking(2) == 1);
}

}  // namespace
}  // namespace gossamer::test::stream_pool_test
