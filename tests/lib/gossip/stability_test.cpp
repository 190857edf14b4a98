// Gossip that cannot bring the ranks together says so.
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

TEST_CASE("an outer momentum is warned of exactly where the ranks fly apart") {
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
      CHECK(outcome.comes_together == (outcome.warnings.find("outer=" + outer) == std::string::npos));
    }
  }
}

TEST_CASE("under dcd and ecd an outer momentum is warned of exactly where the ranks fly apart") {
  for (const std::string mixing : {"dcd", "ecd"}) {
    for (const std::string outer : {"nesterov:rate=1,momentum=0.75", "slowmo", "bmuf"}) {
      for (const std::string graph : {"ring", "ring weights=lazy", "hypercube", "complete"}) {
        const Outcome outcome = outcome_of({mixing, "identity", graph, "outer=" + outer}, 4, 100);
        INFO(mixing, " with ", outer, " on ", graph, ": ", outcome.warnings);
        CHECK(outcome.comes_together == (outcome.warnings.find("outer=" + outer) == std::string::npos));
      }
    }
  }
}

TEST_CASE("an outer momentum is warned of beside a coarse compression") {
  for (const auto& [mixing, codec] : {std::pair("choco", "topk:ratio=0.1"), std::pair("powergossip", "identity")}) {
    const Outcome outcome = outcome_of({mixing, codec, "ring", "outer=bmuf"}, 4, 1);
    CHECK(outcome.warnings.find("outer=bmuf may not converge") != std::string::npos);
  }
  CHECK(outcome_of({"choco", "int8", "ring", "outer=bmuf"}, 4, 1).warnings == "");
  CHECK(outcome_of({"choco", "topk:ratio=0.3", "ring", "outer=bmuf"}, 4, 1).warnings != "");
  CHECK(outcome_of({"deepsqueeze", "fp8", "ring", "outer=slowmo"}, 4, 1).warnings != "");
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
