#include <doctest/doctest.h>

#include "tests/support/lockstep_tensor.hpp"
#include "topology/all_reduce_prediction.hpp"

namespace gossamer::test::unequal_links_test {
namespace {

const std::string kByRates = "complete:chunks=measured";

/// Hosts on one switch, with these bytes a second.
Links links_of(const std::vector<double>& rates) {
  const auto ranks = static_cast<int>(rates.size());
  Links links = Links::assumed(hosts_of(ranks));
  for (std::size_t a = 0; a < rates.size(); ++a) {
    for (std::size_t b = 0; b < a; ++b)
      links.set(static_cast<int>(a), static_cast<int>(b), {0, std::min(rates[a], rates[b])});
  }
  links.find_racks();
  return links;
}

}  // namespace

TEST_CASE("a host with a tenth of the others' rate sends and receives little more than its own data") {
  constexpr std::size_t kCount = 200'003;
  constexpr double kTimes = 1 + 2.0 / 31;  // all chunks but its own once, and its own, 1/31 of all, to three ranks
  const Links links = links_of({1e7, 1e7, 1e6, 1e7});
  for (const std::string& spec : {kByRates, std::string("auto")}) {
    LockstepTensor tensor({.topology = spec, .links = &links}, {kCount}, "identity");
    expect_laws_of_first_call(tensor);
    const Traffic& traffic = tensor.tensors[2].plan().totals().traffic;
    CHECK(static_cast<double>(traffic.sent) == doctest::Approx(kTimes * 4 * kCount).epsilon(0.03));
    CHECK(static_cast<double>(traffic.received) == doctest::Approx(kTimes * 4 * kCount).epsilon(0.03));
    const Topology& topology = *tensor.tensors[2].team().topology;
    CHECK(as_one_link(stages_of(topology.dimensions(), topology.order(), links)).seconds(1e6) ==
          doctest::Approx(kTimes));
  }
}

TEST_CASE("rates that differ as measurements do give equal chunks") {
  const Links links = links_of({1e7, 0.9e7, 0.8e7, 1e7});
  CHECK(Topology::from_spec(kByRates, hosts_of(4), {.links = &links}).dimensions().front().shares.empty());
}

TEST_CASE("the laws hold with unequal chunks") {
  std::mt19937 random(25);
  for (int ranks = 1; ranks <= 8; ++ranks) {
    std::vector<double> rates;
    for (int rank = 0; rank < ranks; ++rank)
      rates.push_back(std::pow(10.0, 5 + static_cast<double>(random() % 300) / 100));
    const Links links = links_of(rates);
    for (const std::string codec : {"identity", "int8", "terngrad:ef=on", "topk:ratio=0.05", "oktopk:ratio=0.05",
                                    "topk:ratio=0.05,reduce=allgather", "powersgd:rank=1", "onebit"}) {
      for (const Dims& dims : {Dims{0}, Dims{1}, Dims{7, 3}, Dims{211, 97}}) {
        INFO(ranks << " ranks, " << codec << ", " << count_of(dims) << " values");
        LockstepTensor tensor({.topology = kByRates, .ranks = ranks, .links = &links}, dims, codec);
        CHECK_NOTHROW(expect_laws_of_first_call(tensor));
      }
    }
  }
}

}  // namespace gossamer::test::unequal_links_test
