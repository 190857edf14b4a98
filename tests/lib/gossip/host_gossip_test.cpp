// Gossip between hosts: the ranks of a host first take their mean. `node=N` makes hosts of N ranks each.
#include <doctest/doctest.h>

#include <cmath>

#include "lib/host/host_mixing.hpp"
#include "tests/lib/gossip/gossip_cases.hpp"
#include "tests/topology/graphs_cases.hpp"

namespace gossamer::test::gossip::host_gossip_test {
namespace {

/// A number of ranks, as hosts of `each`; the last one may have fewer.
struct Fleet {
  int ranks;
  int each;
  [[nodiscard]] int hosts() const { return (ranks + each - 1) / each; }
  [[nodiscard]] int ranks_of(int host) const { return std::min(each, ranks - host * each); }
  [[nodiscard]] int fewest() const { return ranks_of(hosts() - 1); }
  [[nodiscard]] bool even() const { return fewest() == each; }
  [[nodiscard]] std::string node() const { return sentence("node=", each); }
};

const Fleet kFleets[] = {{4, 2}, {6, 2}, {6, 3}, {8, 2}, {8, 4}, {3, 2}, {6, 4}, {8, 3}, {7, 3}};

/// Whether a method mixes between hosts only if all have as many ranks: it has weights that travel along, or replicas
/// of models.
bool needs_hosts_alike(const std::string& mixing) {
  return mixing.ends_with("push-sum") || mixing == "dcd" || mixing == "ecd";
}

/// What ranks have after each round, by theory. All ranks take the mean of their host. As many ranks of each host as
/// the smallest one has mix by the matrix of the hosts, and again all take the mean.
std::vector<double> mixed_by_hosts(const Topology& hosts, const Fleet& fleet, std::uint64_t round,
                                   const std::vector<double>& before) {
  std::vector<double> means(static_cast<std::size_t>(hosts.size()));
  for (int rank = 0; rank < fleet.ranks; ++rank) {
    const int host = rank / fleet.each;
    means[static_cast<std::size_t>(host)] += before[static_cast<std::size_t>(rank)] / fleet.ranks_of(host);
  }
  std::vector<double> after;
  for (int host = 0; host < hosts.size(); ++host) {
    const double mean = means[static_cast<std::size_t>(host)];
    const Neighbourhood around = hosts.at(host, round);
    double mixed = around.self_weight * mean;
    for (const Edge& edge : around.in) mixed += edge.weight * means[static_cast<std::size_t>(edge.rank)];
    const int ranks = fleet.ranks_of(host);
    const double value = (fleet.fewest() * mixed + (ranks - fleet.fewest()) * mean) / ranks;
    after.insert(after.end(), static_cast<std::size_t>(ranks), value);
  }
  return after;
}

/// This rank's part of the mixing matrix times `before`, by goss_comm_neighbours.
double mixed_by_row(const goss_comm* comm, int rank, std::uint64_t round, const std::vector<double>& before) {
  std::vector<int> ranks(before.size());
  std::vector<double> weights(before.size());
  int count = 0;
  double self = 0;
  ok(goss_comm_neighbours(comm, round, ranks.data(), weights.data(), static_cast<int>(before.size()), &count, &self),
     "neighbours");
  double value = self * before[static_cast<std::size_t>(rank)];
  for (std::size_t i = 0; i < static_cast<std::size_t>(count); ++i) {
    value += weights[i] * before[static_cast<std::size_t>(ranks[i])];
  }
  return value;
}

}  // namespace

TEST_CASE("goss_mix and goss_comm_neighbours follow the hosts' graph, with the mean of each host") {
  for (const Fleet& fleet : kFleets) {
    for (const std::string& spec : graph_specs_for(static_cast<std::size_t>(fleet.hosts()))) {
      if (spec.starts_with("moshpit:")) continue;  // has other sizes for the ranks
      INFO(spec, ", ", fleet.ranks, " ranks, ", fleet.node());
      const Topology hosts = graph(spec, static_cast<std::size_t>(fleet.hosts()), {"auto", 3});
      ThreadGroup group(fleet.ranks);
      run_ranks(fleet.ranks, [&](int rank) {
        const goss_bootstrap bootstrap = group.bootstrap(rank);
        goss_comm* made = nullptr;
        const std::string config = "transport=inproc seed=3 weights=auto topology=" + spec + " " + fleet.node();
        if (goss_comm_create(&bootstrap, config.c_str(), &made) != GOSS_OK) return;  // no graph for so many ranks
        const CommHandle comm(made);
        expect(describe(comm.get()).find("gossip: the") != std::string::npos, "gossip is not between hosts");
        double gap = 0;
        ok(goss_comm_spectral_gap(comm.get(), &gap), "gap");
        expect(!fleet.even() || std::abs(gap - hosts.spectral_gap()) < 1e-9, "gap ", gap, " instead of ",
               hosts.spectral_gap());
        const TensorHandle tensor = make_tensor(comm.get(), "w", {5003}, "identity");
        std::vector<double> expected;
        for (int each = 0; each < fleet.ranks; ++each) expected.push_back(each * each);
        std::vector<float> data(5003, static_cast<float>(rank * rank));
        for (std::uint64_t round = 0; round < 2 * hosts.period(); ++round) {
          const double by_row = mixed_by_row(comm.get(), rank, round, expected);
          expected = mixed_by_hosts(hosts, fleet, round, expected);
          const double right = expected[static_cast<std::size_t>(rank)];
          expect(std::abs(by_row - right) < 1e-9, "round ", round, ": ", by_row, " by row instead of ", right);
          ok(goss_mix(tensor.get(), data.data()), spec);
          const double allowed = static_cast<double>(round + 1) * 3 * fleet.ranks * 49 * 0x1p-24;
          for (const float value : data) {
            expect(std::abs(value - right) <= allowed, "round ", round, ": ", value, " instead of ", right);
          }
        }
      });
    }
  }
}

TEST_CASE("the spectral gap of two hosts of different sizes is that of their 2 x 2 matrix") {
  constexpr int kRanks = 6;  // on hosts of 4 and 2
  const double weight = graph("ring", 2).at(0, 0).in.front().weight;
  // The rows are (1 - w/2, w/2) and (w, 1 - w), whose eigenvalues are 1 and 1 - 3w/2.
  const double expected = 1 - std::abs(1 - 1.5 * weight);
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc topology=ring weights=auto node=4");
    double gap = 0;
    ok(goss_comm_spectral_gap(comm.get(), &gap), "gap");
    expect(std::abs(gap - expected) < 1e-12, "gap ", gap, " instead of ", expected);
  });
}

TEST_CASE("every method keeps the mean, brings the hosts together, and leaves the ranks of a host equal") {
  for (Setting setting : every_method()) {
    for (const Fleet& fleet : kFleets) {
      setting.more = fleet.node();
      INFO(described(setting, fleet.ranks), ", ", fleet.node());
      const Models before = starts(fleet.ranks);
      const Models after = mixed(setting, fleet.ranks, 60);
      const std::vector<double> mean = mean_of(before);
      CHECK(shift_of_mean(after, mean) < drift(setting.mixing));
      CHECK(distance(after, mean_of(after)) <= 0.05 * distance(before, mean));
      if (!fleet.even() && needs_hosts_alike(setting.mixing)) continue;
      for (int rank = 0; rank < fleet.ranks; ++rank) {
        const int first = rank / fleet.each * fleet.each;
        CHECK(same_bits(after[static_cast<std::size_t>(rank)], after[static_cast<std::size_t>(first)]));
      }
    }
  }
}

TEST_CASE("NaN on one rank is an error on its host and the neighbouring ones, whose models stay") {
  // On five hosts in a ring: the last two are no neighbours of the first. Of 9 ranks, the last host has only one.
  for (const int ranks : {10, 9}) {
    INFO(ranks, " ranks");
    ThreadGroup group(ranks);
    run_ranks(ranks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc topology=ring node=2");
      const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
      std::vector<float> model = start_of(rank);
      if (rank == 1) model[7] = NAN;
      const std::vector<float> before = model;
      const int host = rank / 2;
      if (host == 2 || host == 3) {
        ok(goss_mix(tensor.get(), model.data()), "far from the NaN");
        return;
      }
      fails(goss_mix(tensor.get(), model.data()), GOSS_ERR_NUMERIC, {host == 0 ? "rank 1" : "NaN"}, "near the NaN");
      expect(same_bits(model, before), "the model has changed");
    });
  }
}

TEST_CASE("models in memory from goss_alloc stay as they are when a neighbouring host has NaN") {
  constexpr int kRanks = 8;
  for (const std::string caches : {"off", "2"}) {
    ThreadGroup group(kRanks);
    run_ranks(kRanks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc node=4 caches=" + caches);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
      void* memory = nullptr;
      ok(goss_alloc(comm.get(), kCount * sizeof(float), &memory), "goss_alloc");
      auto* const model = static_cast<float*>(memory);
      std::ranges::copy(start_of(rank), model);
      if (rank == 1) model[7] = NAN;
      const std::vector<float> before(model, model + kCount);
      fails(goss_mix(tensor.get(), model), GOSS_ERR_NUMERIC, {}, "NaN");
      expect(same_bits(std::vector<float>(model, model + kCount), before), "the model has changed");
      ok(goss_free(comm.get(), memory), "goss_free");
    });
  }
}

TEST_CASE("a round that NaN has ended leaves nothing behind for the next call in shared memory") {
  constexpr int kRanks = 4;
  constexpr std::size_t kMany = 20000;
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc node=2");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kMany}, "identity");
    void* memory = nullptr;
    ok(goss_alloc(comm.get(), kMany * sizeof(float), &memory), "goss_alloc");
    std::vector<float> own(kMany);
    for (int call = 0; call < 50; ++call) {
      std::ranges::fill(own, 100.0F);
      if (rank == call % kRanks) own[3] = NAN;
      fails(goss_mix(tensor.get(), own.data()), GOSS_ERR_NUMERIC, {}, "NaN");
      // Only one rank has data that the others could sum in place.
      float* const data = rank == call % kRanks ? static_cast<float*>(memory) : own.data();
      std::fill_n(data, kMany, static_cast<float>(rank));
      ok(goss_allreduce(tensor.get(), data, GOSS_SUM), "the next call");
      for (std::size_t i = 0; i < kMany; ++i) expect(data[i] == 6, "element ", i, " is ", data[i], " instead of 6");
    }
    ok(goss_free(comm.get(), memory), "goss_free");
  });
}

TEST_CASE("nonfinite=pass does not let NaN into compressed gossip, on any rank of the host") {
  constexpr int kRanks = 4;
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm =
        make_comm(group, rank, "transport=inproc node=2 nonfinite=pass min_compress=0 mixing=choco:gamma=0.3");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kRows, kColumns}, "topk:ratio=0.2");
    std::vector<float> model = start_of(rank);
    if (rank == 1) model[0] = NAN;
    const std::string who = rank < 2 ? "rank 1" : "a rank on the host of rank";
    fails(goss_mix(tensor.get(), model.data()), GOSS_ERR_NUMERIC, {who}, "NaN");
  });
}

TEST_CASE("a state of gossip between hosts goes on there; where ranks gossip, they begin anew together") {
  constexpr int kRanks = 4;
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const std::string config = "transport=inproc min_compress=0 mixing=choco:gamma=0.3 ";
    const CommHandle comm = make_comm(group, rank, config + "node=2");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kRows, kColumns}, "topk:ratio=0.2");
    std::vector<float> model = start_of(rank);
    for (int round = 0; round < 5; ++round) ok(goss_mix(tensor.get(), model.data()), "goss_mix");
    const std::vector<std::byte> saved = save(tensor.get());
    std::vector<float> again = model;
    ok(goss_mix(tensor.get(), model.data()), "the next round");
    load(tensor.get(), saved);
    ok(goss_mix(tensor.get(), again.data()), "the same round again");
    expect(same_bits(model, again), "a loaded state goes on differently");
    const CommHandle other = make_comm(group, rank, config + "node=off");
    const TensorHandle flat = make_tensor(other.get(), "w", {kRows, kColumns}, "topk:ratio=0.2");
    load(flat.get(), saved);
    const CommHandle third = make_comm(group, rank, config + "node=off");
    const TensorHandle fresh = make_tensor(third.get(), "w", {kRows, kColumns}, "topk:ratio=0.2");
    again = model;
    for (int round = 0; round < 3; ++round) {
      ok(goss_mix(flat.get(), model.data()), "a round after another placement");
      ok(goss_mix(fresh.get(), again.data()), "a first round");
      expect(same_bits(model, again), "something of the hosts' gossip is left");
    }
  });
}

TEST_CASE("gossip goes between all ranks where hosts have no such graph, or may lose ranks") {
  for (const std::string config : {"node=2 topology=torus:3x2", "node=2 on_failure=continue"}) {
    constexpr int kRanks = 6;
    ThreadGroup group(kRanks);
    run_ranks(kRanks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc " + config);
      expect(describe(comm.get()).find("gossip:") == std::string::npos, "gossip between hosts");
      const TensorHandle tensor = make_tensor(comm.get(), "w", {3}, "identity");
      std::vector<double> before;
      for (int each = 0; each < kRanks; ++each) before.push_back(each);
      std::vector<float> data(3, static_cast<float>(rank));
      ok(goss_mix(tensor.get(), data.data()), config);
      const double right = mixed_by_row(comm.get(), rank, 0, before);
      expect(std::abs(data[0] - right) < 1e-5, data[0], " instead of ", right);
    });
  }
}

TEST_CASE("some methods mix only hosts of one size") {
  constexpr int kRanks = 6;
  for (const Setting& setting : every_method()) {
    for (const Fleet& fleet : {Fleet{kRanks, 2}, Fleet{kRanks, 4}}) {
      ThreadGroup group(kRanks);
      run_ranks(kRanks, [&](int rank) {
        const CommHandle comm =
            make_comm(group, rank, "transport=inproc mixing=" + setting.mixing + " " + fleet.node());
        const bool between_hosts = describe(comm.get()).find("gossip:") != std::string::npos;
        expect(between_hosts == (fleet.even() || !needs_hosts_alike(setting.mixing)), setting.mixing, ", ",
               fleet.node());
      });
    }
  }
}

TEST_CASE("many hosts of different sizes come together, whatever the method remembers") {
  constexpr int kRanks = 15;  // on 8 hosts, of which the last has one
  for (Setting setting : every_method()) {
    setting.topology = "hypercube";
    setting.more = "node=2";
    INFO(described(setting, kRanks));
    const Models before = starts(kRanks);
    const Models after = mixed(setting, kRanks, 60);
    CHECK(shift_of_mean(after, mean_of(before)) < drift(setting.mixing));
    CHECK(distance(after, mean_of(after)) <= 0.05 * distance(before, mean_of(before)));
  }
}

TEST_CASE("hosts of different sizes mix by default if that is no slower than by the graph of all ranks") {
  struct Case {
    std::string_view graph;
    std::size_t last;  ///< ranks of the last of 8 hosts; the others have 4
    bool hosts;
  };
  for (const Case& each :
       {Case{"ring", 4, true}, Case{"ring", 3, true}, Case{"ring", 1, true}, Case{"complete", 4, true},
        Case{"complete", 3, false}, Case{"base", 3, false}, Case{"one-peer-exponential", 3, false}}) {
    INFO(std::string(each.graph), ", ", each.last, " ranks on the last host");
    std::vector<Place> places;
    for (std::size_t rank = 0; rank < 28 + each.last; ++rank) places.push_back({.host = rank / 4});
    const Topology ranks = Topology::from_spec(each.graph, places);
    const Links links = Links::assumed(places);
    const HostGroup group = HostGroup::of(0, ranks, places, links, {});
    CHECK(HostMixing(graph_of_hosts(each.graph, group.leaders(), {.links = &links}), group).keeps_up_with(ranks) ==
          each.hosts);
  }
}

}  // namespace gossamer::test::gossip::host_gossip_test
