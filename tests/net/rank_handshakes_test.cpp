// Of two ranks, whichever can connect does, and both get the same connection.
#include "net/rank_handshakes.hpp"

#include <doctest/doctest.h>

#include <random>

#include "tests/support/processes.hpp"

namespace gossamer::test::rank_handshakes_test {
namespace {

struct Side {
  Side(int own_rank, double timeout_seconds)
      : rank(own_rank), handshakes(acceptor, static_cast<std::uint64_t>(rank), {}, timeout_seconds) {}

  void connect(const Side& other, bool reaches, RankHandshakes::Turn turn) {
    int unknown = 0;
    const auto token = static_cast<std::uint64_t>(other.rank);
    const auto addresses =
        reaches ? resolve("127.0.0.1", other.acceptor.port(), unknown) : std::vector<SocketAddress>();
    handshakes.connect(other.rank, addresses, {token, rank, 0}, 7, turn);
  }
  void step() {
    for (auto& outcome : handshakes.step([](int, std::uint32_t) { return 7; })) outcomes.push_back(std::move(outcome));
  }

  int rank;
  Acceptor acceptor{listen_at(SocketAddress::loopback()),
                    {.connections = 4, .frame_bytes = sizeof(RankHandshakes::Hello)}};
  RankHandshakes handshakes;
  std::vector<RankHandshakes::Outcome> outcomes;
};

TEST_CASE("two ranks get one connection, whichever can connect and however their steps cross") {
  constexpr double kNoWait = 1e-9;  // for the head start of the first turn
  for (unsigned seed = 0; seed < 300; ++seed) {
    std::mt19937 random(seed);
    Side first(0, kHangSeconds);
    Side second(1, kNoWait);
    const bool first_reaches = seed % 3 != 0;
    first.connect(second, first_reaches, RankHandshakes::Turn::first);
    second.connect(first, seed % 3 != 1, RankHandshakes::Turn::second);
    const Deadline deadline = Deadline::in(kHangSeconds);
    for (int later = 0; later < 10; later += first.outcomes.empty() || second.outcomes.empty() ? 0 : 1) {
      REQUIRE(!deadline.expired());
      (random() % 2 == 0 ? first : second).step();
    }
    REQUIRE(first.outcomes.size() == 1);
    REQUIRE(second.outcomes.size() == 1);
    REQUIRE(first.outcomes[0].no_route.empty());
    CHECK(ends_text(first.outcomes[0].stream.socket()) == ends_text(second.outcomes[0].stream.socket()));
    CHECK(first.outcomes[0].is_first_outgoing != second.outcomes[0].is_first_outgoing);
  }
}

}  // namespace
}  // namespace gossamer::test::rank_handshakes_test
