// What changes between many hosts: the default topology, and how links are measured.
#include <doctest/doctest.h>

#include <cstddef>
#include <string>
#include <vector>

#include "lib/api/guard.hpp"
#include "lib/team/link_probe.hpp"
#include "tests/support/library_cases.hpp"
#include "tools/simulate/world.hpp"

namespace gossamer::test::many_hosts_test {
namespace {

using simulation::check;
using simulation::Comm;
using simulation::Rank;
using simulation::World;

constexpr std::size_t kCount = 1500;

/// Returns the values after one call on a new tensor. `state` is loaded unless it is empty, and saved afterwards.
template <typename Call>
std::vector<float> after_call(Rank& rank, const std::string& config, std::vector<std::byte>& state, const Call& call) {
  const Comm comm = rank.connect(config);
  const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "");
  if (!state.empty()) load(tensor.get(), state);
  std::vector<float> values = normal_values(3, rank.number(), 0, kCount);
  check(call(tensor.get(), values.data()));
  state = save(tensor.get());
  return values;
}

/// The result of an all-reduce by a codec that rounds at every hop, and thereby shows the route.
std::vector<float> lossy_sum(Rank& rank, const std::string& config) {
  std::vector<std::byte> state;
  return after_call(rank, config + " codec=int8", state,
                    [](goss_tensor* tensor, float* values) { return goss_allreduce(tensor, values, GOSS_SUM); });
}

}  // namespace

TEST_CASE("between 32 hosts the default gives the bits of the ring") {
  World({.ranks = 32}).run([](Rank& rank) {
    CHECK(same_bits(lossy_sum(rank, ""), lossy_sum(rank, "topology=ring")));
    CHECK(describe(rank.connect("").get()).find("\ntopology: ring ring(32)") != std::string::npos);
  });
}

TEST_CASE("between 36 hosts the default is a torus, unless the ranks name the ring") {
  World({.ranks = 36}).run([](Rank& rank) {
    const std::vector<float> unnamed = lossy_sum(rank, "");
    const std::vector<float> on_ring = lossy_sum(rank, "topology=ring");
    CHECK(same_bits(unnamed, lossy_sum(rank, "topology=torus:3x3x2x2")));
    CHECK_FALSE(same_bits(unnamed, on_ring));
    CHECK_THROWS(lossy_sum(rank, rank.number() == 17 ? "topology=ring weights=auto mixing=average" : ""));
    const std::string text = describe(rank.connect("").get());
    CHECK_MESSAGE(text.find("\nchosen: no topology is named, so all-reduces between 36 hosts") != std::string::npos,
                  text);
  });
}

TEST_CASE("between 36 hosts of two ranks the default sums in shared memory, and then along the torus") {
  World({.ranks = 72, .ranks_per_host = 2}).run([](Rank& rank) {
    const std::string text = describe(rank.connect("").get());
    CHECK_MESSAGE(text.find("then 36 such groups ring(3) ring(3) ring(2) ring(2)") != std::string::npos, text);
  });
}

TEST_CASE("between 36 hosts, whose sums take a torus, goss_mix has the rounds of purpose=gossip") {
  for (const int on_each : {1, 2}) {
    World({.ranks = 36 * on_each, .ranks_per_host = on_each}).run([&](Rank& rank) {
      std::vector<std::byte> unnamed;
      std::vector<std::byte> named;
      CHECK(same_bits(after_call(rank, "", unnamed, goss_mix), after_call(rank, "purpose=gossip", named, goss_mix)));
    });
  }
}

TEST_CASE("between 260 hosts auto measures a sample of the links, which stands for all") {
  constexpr int kHosts = 260;
  constexpr Link kSlow{1e-3, 1e6};  // Short messages measure so slow a link.
  std::vector<Place> places(kHosts);
  for (std::size_t rank = 0; rank < places.size(); ++rank) places[rank].host = rank;
  World({.ranks = kHosts, .link = kSlow}).run([&](Rank& rank) {
    const Links links = measure_links(rank.bootstrap(), Config::parse("topology=auto"), places, 0);
    CHECK(rank.counts().bootstrap_bytes < 100 * kHosts);
    CHECK(links.between(5, 200).latency_seconds == doctest::Approx(kSlow.latency_seconds).epsilon(0.05).scale(0));
    CHECK(links.between(5, 200).bytes_per_second == doctest::Approx(kSlow.bytes_per_second).epsilon(0.05));
  });
}

}  // namespace gossamer::test::many_hosts_test
