#include "lib/team/rdma_choice.hpp"

#include <doctest/doctest.h>

#include <algorithm>
#include <random>
#include <set>

namespace gossamer::test::rdma_choice_test {
namespace {

/// Ranks that all try to reach each other between hosts.
struct Cluster {
  /// `hosts`: of each rank. `working`: for each host 1 if its cable works.
  Cluster(const std::vector<std::size_t>& hosts, const std::vector<int>& working) {
    for (std::size_t rank = 0; rank < hosts.size(); ++rank) {
      places.push_back({.host = 100 + hosts[rank]});
      RdmaReport& report = reports.emplace_back();
      report.offer.ports = {"mlx5_0:1"};
      for (std::size_t peer = 0; peer < hosts.size(); ++peer) {
        if (hosts[peer] == hosts[rank]) continue;
        report.reached[static_cast<int>(peer)] = working[hosts[rank]] == 1 && working[hosts[peer]] == 1;
      }
    }
  }

  [[nodiscard]] RdmaChoice of(int rank) const { return RdmaChoice::of(rank, reports, places); }
  [[nodiscard]] std::vector<int> refused() const {
    std::vector<int> ranks;
    for (int rank = 0; rank < std::ssize(places); ++rank) {
      if (!of(rank).refusal.empty()) ranks.push_back(rank);
    }
    return ranks;
  }
  Cluster& in_a_later_view() {
    for (RdmaReport& report : reports) report.had_rdma = true;
    return *this;
  }

  std::vector<Place> places;
  std::vector<RdmaReport> reports;
};

TEST_CASE("rdma choice: both ends of a pair choose alike, and only ports that work") {
  std::minstd_rand random(7);
  for (int trial = 0; trial < 300; ++trial) {
    std::vector<int> working(1 + random() % 5);
    for (int& works : working) works = random() % 4 == 0 ? 0 : 1;
    std::vector<std::size_t> hosts(1 + random() % 8);
    for (std::size_t& host : hosts) host = random() % working.size();
    const Cluster cluster(hosts, working);
    CAPTURE(trial);
    for (int rank = 0; rank < std::ssize(hosts); ++rank) {
      const RdmaChoice choice = cluster.of(rank);
      CHECK(choice.warning == cluster.of(0).warning);
      CHECK(choice.refusal.empty());
      for (const int peer : choice.plan.peers) CHECK(std::ranges::count(cluster.of(peer).plan.peers, rank) == 1);
      if (!choice.plan.ports.empty()) CHECK(working[hosts[static_cast<std::size_t>(rank)]] == 1);
      const std::size_t wanted = cluster.reports[static_cast<std::size_t>(rank)].reached.size();
      if (choice.plan.peers.size() < wanted) CHECK(!choice.warning.empty());
    }
  }
}

TEST_CASE("rdma choice: a dead host costs that host") {
  CHECK(Cluster({0, 1, 2}, {1, 1, 1}).of(0).warning.empty());
  const RdmaChoice host = Cluster({0, 1, 2}, {1, 0, 1}).of(0);
  CHECK(host.plan.peers == std::vector{2});
  CHECK(host.warning.starts_with("RDMA port mlx5_0:1 of rank 1 does not reach"));
}

TEST_CASE("rdma choice: a host that has lost its link leaves, if the host is known and a majority stays") {
  CHECK(Cluster({0, 1, 1, 2, 2}, {1, 0, 1}).in_a_later_view().refused() == std::vector{1, 2});
  CHECK(Cluster({0, 1, 1, 2}, {1, 0, 1}).in_a_later_view().refused().empty());
  CHECK(Cluster({0, 0, 1}, {1, 0}).in_a_later_view().refused().empty());
  CHECK(Cluster({0, 1, 2}, {0, 0, 0}).in_a_later_view().refused().empty());
  CHECK_THROWS_AS(Cluster({0, 1, 2}, {1, 0, 1}).in_a_later_view().of(1).expect_allowed(), CutOffError);
}

TEST_CASE("rdma choice: where RDMA is asked for by name, the ranks at fault refuse") {
  Cluster three({0, 1, 2}, {1, 0, 1});
  three.reports[0].offer.asked_for = "UCX_TLS=rc";
  CHECK(three.refused() == std::vector{1});
  CHECK_THROWS_WITH(three.of(1).expect_allowed(), doctest::Contains("UCX_TLS=rc asks for RDMA, but RDMA port"));
  Cluster two({0, 1}, {1, 0});
  two.reports[0].offer.asked_for = "UCX_TLS=rc";
  CHECK(two.refused() == std::vector{0, 1});
}

TEST_CASE("rdma choice: the witnesses of a rank are on different other hosts") {
  for (const std::vector<std::size_t>& hosts : {std::vector<std::size_t>{0, 1, 2}, {0, 1, 1, 1, 2, 0, 3, 4}}) {
    const std::vector<std::vector<int>> all = witnesses_of_ranks(Cluster(hosts, {1, 1, 1, 1, 1}).places);
    for (std::size_t rank = 0; rank < hosts.size(); ++rank) {
      std::set<std::size_t> seen = {hosts[rank]};
      for (const int witness : all[rank]) seen.insert(hosts[static_cast<std::size_t>(witness)]);
      CHECK(seen.size() == all[rank].size() + 1);
      CHECK(seen.size() == std::ranges::max(hosts) + 1);
    }
  }
  CHECK(witnesses_of_ranks(Cluster({0, 0, 1}, {1, 1}).places) == std::vector<std::vector<int>>(3));
}

}  // namespace
}  // namespace gossamer::test::rdma_choice_test
