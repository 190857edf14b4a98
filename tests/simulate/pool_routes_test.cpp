// The routes of a pool's rows among many ranks.
#include <doctest/doctest.h>

#include <malloc.h>

#include <cmath>
#include <set>

#include "lib/pool/routes.hpp"
#include "tools/simulate/world.hpp"

namespace gossamer::test::pool_routes_test {
namespace {

using simulation::check;
using simulation::Rank;
using simulation::World;

std::vector<std::vector<DealHop>> hops_of_all(const std::vector<std::uint64_t>& capacities) {
  std::vector<std::vector<DealHop>> all;
  for (int rank = 0; rank < std::ssize(capacities); ++rank) all.push_back(deal_hops(rank, capacities));
  return all;
}

/// Follows all routes of a row that `rank` has in a hop, and adds the row's chances to end on each rank.
void follow(const std::vector<std::vector<DealHop>>& all, std::size_t rank, std::size_t hop, double chance,
            std::vector<double>& ends) {
  if (hop == all[rank].size()) {
    ends[rank] += chance;
    return;
  }
  const DealHop& here = all[rank][hop];
  std::uint64_t start = 0;
  for (const DealHop::Destination& to : here.destinations) {
    const double share = static_cast<double>(to.end - start) / static_cast<double>(here.capacity());
    if (share > 0) follow(all, static_cast<std::size_t>(to.rank), hop + 1, chance * share, ends);
    start = to.end;
  }
}

bool are_symmetric(const std::vector<std::vector<DealHop>>& all) {
  for (std::size_t rank = 0; rank < all.size(); ++rank) {
    for (std::size_t hop = 0; hop < all[rank].size(); ++hop) {
      for (const DealHop::Destination& to : all[rank][hop].destinations) {
        const std::vector<DealHop::Destination>& back = all[static_cast<std::size_t>(to.rank)].at(hop).destinations;
        if (std::ranges::count(back, static_cast<int>(rank), &DealHop::Destination::rank) != 1) return false;
      }
    }
  }
  return true;
}

std::size_t most_peers(const std::vector<std::vector<DealHop>>& all) {
  std::size_t most = 0;
  for (const std::vector<DealHop>& hops : all) {
    std::size_t peers = 0;
    for (const DealHop& hop : hops) peers += hop.destinations.size() - 1;
    most = std::max(most, peers);
  }
  return most;
}

}  // namespace

TEST_CASE("a row ends on each rank by that rank's share of the capacity, and no rank has more than 24 peers") {
  std::vector<std::size_t> sizes = {511, 625, 626, 1000, 1024, 1025, 1500, 2047, 3000, 3839, 4093, 4096};
  for (std::size_t ranks = 1; ranks < 400; ranks += ranks < 130 ? 1 : 7) sizes.push_back(ranks);
  for (const std::size_t ranks : sizes) {
    for (const std::size_t stride : {std::size_t{1}, std::size_t{5}, ranks}) {
      std::vector<std::uint64_t> capacities(ranks);
      double total = 0;
      for (std::size_t rank = 0; rank < ranks; rank += stride)
        total += static_cast<double>(capacities[rank] = 1 + rank % 7);
      const std::vector<std::vector<DealHop>> all = hops_of_all(capacities);
      std::vector<double> ends(ranks);
      for (const std::size_t rank : {std::size_t{0}, ranks / 2, ranks - 1}) follow(all, rank, 0, 1, ends);
      double error = 0;
      for (std::size_t rank = 0; rank < ranks; ++rank)
        error += std::abs(ends[rank] - 3 * static_cast<double>(capacities[rank]) / total);
      INFO(ranks, " ranks, of which each ", stride, "th has a capacity");
      CHECK(error < 1e-9);
      CHECK(are_symmetric(all));
      CHECK(most_peers(all) <= 24);
    }
  }
}

TEST_CASE("on 4,096 simulated ranks a deal takes at most 24 messages of a rank, and loses no row") {
  std::size_t kept = 0;
  World({.ranks = 4096}).run([&](Rank& rank) {
    const simulation::Comm comm = rank.connect("");
    goss_pool* pool = nullptr;
    check(goss_pool_create(comm.get(), 8, rank.number() % 3 == 0 ? 200 : 0, GOSS_KEEP_UNIFORM, &pool));
    const std::vector<double> rows(10);
    check(goss_pool_add(pool, rows.data(), rows.size()));
    const std::uint64_t before = rank.counts().messages_sent;
    check(goss_pool_deal(pool));
    if (rank.counts().messages_sent - before > 24) FAIL("rank ", rank.number(), " has more than 24 peers");
    kept += goss_pool_count(pool);
  });
  CHECK(kept == 40960);
}

#ifndef GOSSAMER_SANITIZED  // A sanitizer has an allocator of its own.
TEST_CASE("between deals a pool holds its capacity and next to nothing else") {
  const auto allocated = [] { return static_cast<double>(mallinfo2().uordblks + mallinfo2().hblkhd); };
  World({.ranks = 4}).run([&](Rank& rank) {
    const simulation::Comm comm = rank.connect("");
    const std::vector<char> rows(2'000'000);
    rank.barrier();
    const double before = allocated();
    rank.barrier();
    goss_pool* pool = nullptr;
    check(goss_pool_create(comm.get(), 100, 10'000, GOSS_KEEP_UNIFORM, &pool));
    for (int deal = 0; deal < 100; ++deal) {
      check(goss_pool_add(pool, rows.data(), deal % 10 == 0 ? 20'000 : 100));
      check(goss_pool_deal(pool));
    }
    rank.barrier();
    CHECK(allocated() - before < 4 * 1.25e6);
    rank.barrier();
  });
}
#endif

}  // namespace gossamer::test::pool_routes_test
