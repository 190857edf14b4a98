// Failures between far hosts (scripts/labs/netlab.sh up 4 --rtt …), whose packets take long or are lost even when
// nothing has failed.
#include "base/error.hpp"
#include "tests/failure/hosts.hpp"
#include "tests/support/paths.hpp"

namespace gossamer::failure {
namespace {

constexpr int kVictim = 2;

void link_of_victim(const std::string& options) {
  const std::string line =
      sentence(test::source_path("scripts/labs/netlab.sh"), " -l ", lab(), " set --host ", kVictim, " ", options);
  if (std::system(line.c_str()) != 0) fail(Status::system, "'", line, "' failed");
}

/// All ranks make a communicator, register tensors and end a few calls of each, before `ruin` takes one away. The
/// others must name it.
template <typename Ruin>
void check_loss_of_a_rank(int tensors, const Ruin& ruin) {
  const Trial trial{"topology=ring", 4, Style::wait_all, tensors, 1000};
  Fleet fleet(test::built_path("failure_worker"), trial.ranks, plan_of(trial));
  start_one_on_each(fleet);
  REQUIRE(fleet.reach(Stage::running, kHangSeconds));
  ruin(fleet);
  CHECK(fleet.reach(Stage::gone, kHangSeconds, kVictim));
  check_survivors(fleet, kVictim, GOSS_ERR_PEER);
}

}  // namespace

TEST_SUITE("far") {
  TEST_CASE("a killed rank is named by the ranks on far hosts") {
    constexpr int kResNet50 = 161;
    check_loss_of_a_rank(kResNet50, [](Fleet& fleet) { fleet.kill_rank(kVictim); });
  }

  TEST_CASE("a host that is cut off is named by the ranks on far hosts") {
    check_loss_of_a_rank(8, [](Fleet&) { link_of_victim("--loss 100"); });
    link_of_victim("--loss 0");
  }
}

}  // namespace gossamer::failure
