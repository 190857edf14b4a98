// Where the user names no topology: the ring between few hosts, and fewer steps between many.
#include <doctest/doctest.h>

#include <algorithm>
#include <cstddef>
#include <string>
#include <vector>

#include "lib/host/host_group.hpp"
#include "topology/all_reduce_prediction.hpp"
#include "topology/topology.hpp"

namespace gossamer::test::default_product_test {
namespace {

using Sizes = std::vector<std::size_t>;

std::vector<Place> filled_hosts(std::size_t ranks, std::size_t on_each) {
  std::vector<Place> places(ranks);
  for (std::size_t rank = 0; rank < ranks; ++rank) places[rank].host = rank / on_each;
  return places;
}

Topology unnamed(const std::vector<Place>& places) {
  return Topology::from_spec("ring", places, {.is_default = true});
}

template <typename Dimensions>
Sizes sizes_of(const Dimensions& dimensions) {
  Sizes sizes;
  for (const Dimension& dimension : dimensions) sizes.push_back(dimension.size);
  return sizes;
}

Sizes between_hosts(const Topology& topology, const std::vector<Place>& places, std::size_t node = 0) {
  return sizes_of(HostGroup::of(0, topology, places, Links::assumed(places), {.host = node}).between);
}

}  // namespace

TEST_CASE("up to 32 hosts the default is the ring, however many ranks they have") {
  for (const std::size_t hosts : {2, 12, 32}) {
    const std::vector<Place> places = filled_hosts(8 * hosts, 8);
    const Topology topology = unnamed(places);
    CHECK(sizes_of(topology.dimensions()) == Sizes{8 * hosts});
    CHECK(topology.reason().empty());
    CHECK(between_hosts(topology, places) == Sizes{hosts});
    CHECK(between_hosts(topology, places, 2) == Sizes{4 * hosts});
  }
}

TEST_CASE("between more hosts the default is never predicted to be slower than the ring or the hypercube") {
  for (std::size_t hosts = 33; hosts <= 130; ++hosts) {
    const std::vector<Place> places = filled_hosts(hosts, 1);
    const Links links = Links::assumed(places);
    const Topology topology = unnamed(places);
    const AllReducePrediction prediction(topology.dimensions(), topology.order(), links);
    for (const char* const rival : {"ring", "hypercube"}) {
      for (const double bytes : {1e5, 1e6, 1e7, 1e8}) {
        INFO(hosts, " hosts, ", bytes, " bytes, ", std::string(rival));
        const auto seconds = [&](const Topology& each) {
          return prediction.seconds(stages_of(each.dimensions(), each.order(), links), {bytes});
        };
        CHECK(seconds(topology) <= 1.1 * seconds(Topology::from_spec(rival, places)));  // as auto compares them
      }
    }
  }
}

TEST_CASE("the default's first rings stay within the hosts, and hosts that share memory sum along their factors") {
  const std::vector<Place> places = filled_hosts(3 * 160, 3);
  CHECK(sizes_of(unnamed(places).dimensions()) == Sizes{3, 5, 2, 2, 2, 2, 2});
  CHECK(between_hosts(unnamed(places), places) == Sizes{5, 2, 2, 2, 2, 2});
  CHECK(between_hosts(Topology::from_spec("ring", places), places) == Sizes{160});
  const std::vector<Place> uneven = filled_hosts(3 * 160 - 1, 3);
  CHECK(between_hosts(unnamed(uneven), uneven) == Sizes{5, 2, 2, 2, 2, 2});
}

TEST_CASE("a large prime factor of the hosts stays a ring, and the reason says so") {
  const Topology topology = unnamed(filled_hosts(74, 1));
  CHECK(sizes_of(topology.dimensions()) == Sizes{37, 2});
  CHECK(topology.reason().find("the prime factor 37 needs 72 steps") != std::string::npos);
  CHECK(unnamed(filled_hosts(62, 1)).reason().find("steps") == std::string::npos);
}

TEST_CASE("under the default, gossip and its saved states see the ring") {
  const std::vector<Place> places = filled_hosts(48, 1);
  const Topology topology = unnamed(places);
  const Topology ring = Topology::from_spec("ring", places);
  const Topology torus = Topology::from_spec("torus:3x2x2x2x2", places);
  CHECK(sizes_of(ring.dimensions()) == Sizes{48});
  CHECK(topology.spec() == "ring");
  CHECK(topology.fingerprint() == ring.fingerprint());
  CHECK(topology.spectral_gap() == ring.spectral_gap());
  for (int rank = 0; rank < 48; ++rank) {
    const Neighbourhood around = topology.at(rank, 0);
    CHECK(std::ranges::equal(around.in, ring.neighbours(rank), {}, &Edge::rank));
    CHECK(around.self_weight == ring.at(rank, 0).self_weight);
    CHECK(std::ranges::includes(topology.neighbours(rank), ring.neighbours(rank)));
    CHECK(std::ranges::includes(topology.neighbours(rank), torus.neighbours(rank)));
  }
}

}  // namespace gossamer::test::default_product_test
