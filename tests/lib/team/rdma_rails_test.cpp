// Which port each rank gets, on made-up hosts whose cables this test knows.
#include "lib/team/rdma_rails.hpp"

#include <doctest/doctest.h>

#include <algorithm>
#include <random>
#include <set>

namespace gossamer::test::rdma_rails_test {
namespace {

constexpr int kDown = -1;
constexpr int kCut = -2;          // The port has a link, which leads nowhere.
using Cables = std::vector<int>;  // For each port of a host the network to which it leads.

const Cables kOneNetwork = {0, 0, 0, 0, 0, 0, 0, 0};
const Cables kEightNetworks = {0, 1, 2, 3, 4, 5, 6, 7};

Cables with(Cables cables, std::size_t port, int network) {
  cables[port] = network;
  return cables;
}

class Hosts {
 public:
  /// The ports of network 9 are slow.
  Hosts(std::vector<Cables> cables, int ranks_of_host) : cables_(std::move(cables)), ranks_of_host_(ranks_of_host) {
    for (std::size_t host = 0; host < cables_.size(); ++host) {
      RdmaOffer offer;
      for (const int network : cables_[host]) {
        offer.slots.push_back(
            {sentence("mlx5_", offer.slots.size(), ":1"), network == kDown || network == 9 ? 10 : 200});
        if (network != kDown) offer.ports.push_back(offer.slots.back().port);
      }
      offers_.insert(offers_.end(), static_cast<std::size_t>(ranks_of_host), offer);
      places_.insert(places_.end(), static_cast<std::size_t>(ranks_of_host), {.host = 100 - host});
    }
    const RdmaRails rails(offers_, places_, scouts_of(offers_, places_));
    std::map<int, std::vector<RailTrial>> passed;
    for (int rank = 0; rank < std::ssize(places_); ++rank) {
      for (const RailTrial& trial : rails.trials_of(rank)) {
        trying.insert(rank);
        const RailTrial back{rank, trial.peer_rail, trial.own_rail, trial.is_doubtful};
        REQUIRE(std::ranges::count(rails.trials_of(trial.peer), back) == 1);
        const int own = network_of(rank, rails.port_on(trial.own_rail, rank));
        const bool arrives = own != kCut && own == network_of(trial.peer, rails.port_on(trial.peer_rail, trial.peer));
        if (arrives) passed[rank].push_back(trial);
        is_delayed |= !arrives && !trial.is_doubtful;
      }
    }
    for (int rank = 0; rank < std::ssize(places_); ++rank) {
      const RdmaRails::Choice choice = rails.choose(rank, passed);
      if (rank == 0) warning = choice.warning;
      REQUIRE(choice.warning == warning);
      if (choice.port.empty()) continue;
      networks.insert(network_of(rank, choice.port));
      if (rank < ranks_of_host) ++ranks_by_port[choice.port];
    }
  }

  std::set<int> trying;                      ///< the ranks that open all ports
  std::set<int> networks;                    ///< of the chosen ports: all ranks reach each other if there is only one
  std::map<std::string, int> ranks_by_port;  ///< on the first host
  std::string warning;
  bool is_delayed = false;  ///< A scout waits in vain for a datagram.

 private:
  [[nodiscard]] int network_of(int rank, const std::string& port) const {
    return cables_[static_cast<std::size_t>(rank / ranks_of_host_)][static_cast<std::size_t>(port[5] - '0')];
  }

  std::vector<Cables> cables_;
  int ranks_of_host_;
  std::vector<RdmaOffer> offers_;
  std::vector<Place> places_;
};

TEST_CASE("rdma rails: of 128 ranks one tries the eight ports, and 16 get each port of one network") {
  const Hosts hosts({kOneNetwork, kOneNetwork, kOneNetwork, kOneNetwork}, 128);
  CHECK(hosts.trying == std::set{0, 128, 256, 384});
  CHECK(hosts.ranks_by_port.size() == 8);
  for (const auto& [port, ranks] : hosts.ranks_by_port) CHECK(ranks == 16);
  CHECK(hosts.warning.empty());
}

TEST_CASE("rdma rails: on separate networks all ranks take the same network, without a wait or a warning") {
  const Hosts hosts({kEightNetworks, kEightNetworks, kEightNetworks}, 128);
  CHECK(hosts.networks == std::set{0});
  CHECK(hosts.warning.empty());
  CHECK(!hosts.is_delayed);
}

TEST_CASE("rdma rails: a port that is down shifts no other port") {
  const Hosts separate({kEightNetworks, with(kEightNetworks, 0, kDown), kEightNetworks}, 128);
  CHECK(separate.networks == std::set{1});
  CHECK(separate.warning.starts_with("RDMA port mlx5_0:1 of rank 128 has no link"));
  CHECK(!separate.is_delayed);
  const Hosts joined({kOneNetwork, with(kOneNetwork, 0, kDown), kOneNetwork}, 128);
  CHECK(joined.networks == std::set{0});
  CHECK(joined.ranks_by_port.size() == 8);
}

TEST_CASE("rdma rails: a cut cable costs its rail") {
  for (const std::size_t port : {0U, 5U}) {
    const Hosts hosts({kOneNetwork, with(kOneNetwork, port, kCut), kOneNetwork}, 128);
    CHECK(hosts.networks == std::set{0});
    CHECK(hosts.ranks_by_port.size() == 7);
    CHECK(hosts.warning.find(sentence("does not reach port mlx5_", port, ":1 of rank 128")) != std::string::npos);
  }
}

TEST_CASE("rdma rails: networks for storage and administration are left out") {
  const Cables cables = {9, 0, 1, 0, 0, 1, 0, kDown};
  const Hosts hosts({cables, cables}, 128);
  CHECK(hosts.networks == std::set{0});
  CHECK(hosts.ranks_by_port.size() == 4);
  CHECK(hosts.warning.empty());
}

TEST_CASE("rdma rails: hosts may have other ports cabled, or fewer ports, or none") {
  CHECK(Hosts({{kDown, 0, 9}, {0, kDown, 9}}, 2).networks == std::set{0});
  CHECK(Hosts({{1, 0}, {0}, {kDown, kDown}, {}}, 2).networks == std::set{0});
  CHECK(Hosts({{kDown, 0, 1}}, 2).networks == std::set{0});
}

TEST_CASE("rdma rails: all ranks reach each other if any rail works on all hosts") {
  std::minstd_rand random(3);
  for (int trial = 0; trial < 300; ++trial) {
    Cables usual(2 + random() % 7);
    for (int& network : usual) network = static_cast<int>(random() % 3);
    const std::size_t whole = random() % usual.size();
    std::vector<Cables> cables(2 + random() % 5, usual);
    for (Cables& host : cables) {
      for (std::size_t port = 0; port < host.size(); ++port) {
        if (port != whole && random() % 4 == 0) host[port] = random() % 2 == 0 ? kDown : kCut;
      }
    }
    CAPTURE(trial);
    const Hosts hosts(cables, 1 + static_cast<int>(random() % 9));
    REQUIRE(hosts.networks.size() == 1);
    CHECK(*hosts.networks.begin() >= 0);
  }
}

}  // namespace
}  // namespace gossamer::test::rdma_rails_test
