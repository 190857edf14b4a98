// No outer momentum keeps the ranks of gossip apart.
#include <doctest/doctest.h>

#include "tests/lib/gossip/gossip_cases.hpp"
#include "tests/support/warnings.hpp"

namespace gossamer::test::stability_test {
namespace {

struct Outcome {
  bool comes_together = false;
  std::string warnings;
};

Outcome outcome_of(const gossip::Setting& setting, int ranks, int rounds) {
  const CapturedStderr warnings;
  const gossip::Models models = gossip::mixed(setting, ranks, rounds);
  return {gossip::distance(models, gossip::mean_of(models)) < 0.1, warnings.text()};
}

}  // namespace

TEST_CASE("the ranks come together under every outer momentum, on every graph") {
  const std::vector<std::pair<int, std::string>> graphs = {{8, "ring"},
                                                           {8, "hypercube"},
                                                           {8, "hypercube weights=lazy"},
                                                           {6, "base"},
                                                           {8, "exponential"},
                                                           {4, "one-peer-exponential"},
                                                           {8, "one-peer-exponential"},
                                                           {5, "star weights=out-uniform"}};
  for (const std::string outer : {"nesterov:rate=1,momentum=0.75", "slowmo", "bmuf"}) {
    for (const auto& [ranks, graph] : graphs) {
      const Outcome outcome = outcome_of({"push-sum", "identity", graph, "nonfinite=pass outer=" + outer}, ranks, 200);
      INFO(outer, " on ", ranks, " ranks, ", graph, ": ", outcome.warnings);
      CHECK(outcome.comes_together);
      CHECK(outcome.warnings == "");
    }
  }
}

// On a ring of four λ = −1/3, and slowmo brings the ranks together if α(1 − λ) < 2(1 + β).
TEST_CASE("an outer momentum is lowered only beyond the bound of theory") {
  const auto is_lowered = [](const std::string& outer) {
    const Outcome outcome = outcome_of({"average", "identity", "ring", "log=info outer=slowmo:" + outer}, 4, 200);
    CHECK(outcome.comes_together);
    return outcome.warnings.find("would drive the ranks apart") != std::string::npos;
  };
  CHECK(!is_lowered("alpha=2.1,beta=0.5"));
  CHECK(is_lowered("alpha=2.3,beta=0.5"));
}

TEST_CASE("under dcd and ecd the ranks come together under every outer momentum") {
  for (const std::string mixing : {"dcd", "ecd"}) {
    for (const std::string outer : {"nesterov:rate=1,momentum=0.75", "slowmo", "bmuf"}) {
      for (const std::string graph : {"ring", "ring weights=lazy", "hypercube", "complete"}) {
        const Outcome outcome = outcome_of({mixing, "identity", graph, "outer=" + outer}, 4, 100);
        INFO(mixing, " with ", outer, " on ", graph, ": ", outcome.warnings);
        CHECK(outcome.comes_together);
      }
    }
  }
}

TEST_CASE("the ranks come together under an outer momentum beside a coarse compression") {
  for (const auto& [mixing, codec] :
       {std::pair("choco", "topk:ratio=0.1"), std::pair("choco", "randomk:ratio=0.25"), std::pair("choco", "efsign"),
        std::pair("choco", "int4"), std::pair("powergossip:rank=2", "identity")}) {
    for (const std::string outer : {"nesterov", "slowmo", "bmuf"}) {
      const Outcome outcome = outcome_of({mixing, codec, "ring", "outer=" + outer}, 4, 400);
      INFO(mixing, " with ", codec, " and ", outer, ": ", outcome.warnings);
      CHECK(outcome.comes_together);
    }
  }
}

TEST_CASE("dcd and deepsqueeze name a codec that loses too much for them") {
  for (const std::string mixing : {"dcd", "deepsqueeze"}) {
    CHECK(outcome_of({mixing, "int8"}, 3, 1).warnings == "");
    for (const std::string codec : {"onebit", "strom:tau=0.1", "topk:ratio=0.05"}) {
      const std::string warning = sentence("mixing=", mixing, " may not converge with codec ", codec);
      CHECK_MESSAGE(outcome_of({mixing, codec}, 3, 1).warnings.find(warning) != std::string::npos, warning);
    }
  }
}

}  // namespace gossamer::test::stability_test
