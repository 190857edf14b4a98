// When a rank dies, stops or stays away, all others return the right status and name that rank in time, and no process
// hangs. Ranks are processes here.
#include <doctest/doctest.h>

#include <array>
#include <deque>
#include <numeric>
#include <set>

#include "net/socket.hpp"
#include "tests/failure/checks.hpp"
#include "tests/support/paths.hpp"

namespace gossamer::failure::failure_test {
namespace {

const std::string kShared = "transport=ucx";
const std::array<std::string, 3> kTransports = {kShared, "transport=ucx:tls=self+tcp", "transport=tcp node=off"};
const std::string kShortTimeout = sentence(" timeout=", kTimeoutSeconds);

struct Timing {
  double returned = 0;  ///< seconds from the kill until the last survivor's call returned
  double gone = 0;      ///< seconds from the kill until the last goss_comm_destroy returned
  int scattering = 0;   ///< survivors that were in reduce-scatter
  int gathering = 0;    ///< survivors that were in all-gather
};

void measure(const Fleet& fleet, int victim, double killed_at, Timing& worst) {
  worst.returned = std::max(worst.returned, last_return(fleet, victim) - killed_at);
  for (int rank = 0; rank < fleet.size(); ++rank) {
    if (rank == victim) continue;
    worst.gone = std::max(worst.gone, fleet.report(rank).gone_at - killed_at);
    worst.scattering += std::strstr(fleet.report(rank).said, "reduce-scatter") != nullptr;
    worst.gathering += std::strstr(fleet.report(rank).said, "all-gather") != nullptr;
  }
}

/// Kills a rank of a running job after a random time, and checks what the others report.
void kill_one(const Trial& trial, std::uint64_t seed, Timing& worst) {
  std::mt19937_64 random(seed);
  INFO("seed " << seed << ": " << text_of(trial));
  Fleet fleet(test::built_path("failure_worker"), trial.ranks, plan_of(trial));
  fleet.start_all();
  REQUIRE(fleet.reach(Stage::running, kHangSeconds));
  std::this_thread::sleep_for(std::chrono::microseconds(random() % 200'000));
  const int victim = static_cast<int>(random() % static_cast<unsigned>(trial.ranks));
  INFO("killed: rank " << victim);
  const test::Stalls stalls;
  const double killed_at = fleet.kill_rank(victim);
  const bool all_gone = fleet.reach(Stage::gone, kHangSeconds, victim);
  CHECK(last_return(fleet, victim) - killed_at - stalls.seconds() < kPromisedSeconds);
  check_survivors(fleet, victim, GOSS_ERR_PEER);
  for (int rank = 0; rank < trial.ranks; ++rank) {
    if (rank == victim) continue;
    CHECK(fleet.report(rank).failed_count == 1);
    CHECK(fleet.report(rank).failed[0] == victim);
    CHECK(fleet.exit_code(rank, kHangSeconds) == 0);
  }
  CHECK(all_gone);
  measure(fleet, victim, killed_at, worst);
}

void kill_in_each(const std::vector<Trial>& trials, std::uint64_t first_seed) {
  Timing worst;
  std::uint64_t seed = first_seed;
  for (const Trial& trial : trials) {
    for (int i = 0; i < trials_of_each(); ++i) kill_one(trial, seed++, worst);
  }
  MESSAGE("kill -9, " << seed - first_seed << " times: last survivor returned after " << worst.returned
                      << " s, destroyed its communicator after " << worst.gone << " s; survivors found in "
                      << "reduce-scatter " << worst.scattering << ", in all-gather " << worst.gathering);
}

}  // namespace

TEST_CASE("kill -9 during blocking all-reduces: every survivor names the dead rank within 2 s") {
  std::vector<Trial> trials;
  for (const std::string& transport : kTransports) {
    for (const int ranks : {4, 8}) {
      for (int i = 0; i < 3; ++i) trials.push_back({transport, ranks});
    }
  }
  kill_in_each(trials, 20260100);
}

TEST_CASE("kill -9 during non-blocking all-reduces: every survivor names the dead rank within 2 s") {
  std::vector<Trial> trials;
  for (const std::string& transport : kTransports) {
    for (const int ranks : {4, 8}) {
      trials.push_back({transport, ranks, Style::wait_all, 5, 700'000});
      trials.push_back({transport, ranks, Style::test, 5, 700'000});
      trials.push_back({transport + " progress=polling", ranks, Style::wait_all, 3, 1'000'000});
    }
  }
  kill_in_each(trials, 20260200);
}

TEST_CASE("kill -9 under other topologies and codecs: every survivor names the dead rank within 2 s") {
  std::vector<Trial> trials;
  for (const std::string& transport : kTransports) {
    trials.push_back({transport + " topology=hypercube", 8});
    trials.push_back({transport + " topology=complete", 4});
    trials.push_back({transport + " topology=torus:2x4", 8, Style::wait_all, 3, 1'000'000, "int8"});
    trials.push_back({transport, 4, Style::blocking, 1, 4'000'000, "topk:ratio=0.01"});
    trials.push_back({transport, 2, Style::blocking, 1, 4'000'000, "fp16"});
  }
  trials.push_back({kShared + " node=on", 4, Style::blocking, 1, 1'000'000});
  trials.push_back({kShared + " node=on", 4, Style::blocking, 1, 1000});
  trials.push_back({kShared + " node=on caches=2", 8, Style::wait_all, 3, 1'000'000});
  trials.push_back({kShared + " node=3", 8, Style::wait_all, 3, 1'000'000, "int8"});
  kill_in_each(trials, 20260300);
}

TEST_CASE("when several ranks are killed at once, every survivor lists all, first the one that its error names") {
  std::uint64_t seed = 20260400;
  for (const auto& [topology, killed] : {std::pair{"ring", 2}, {"hypercube", 3}, {"complete", 4}}) {
    const Trial trial{sentence(kShared, " topology=", topology), 8, Style::blocking, 1, 100'000};
    std::mt19937_64 random(++seed);
    INFO("seed " << seed << ": " << text_of(trial));
    Plan plan = plan_of(trial);
    plan.killed = killed;
    Fleet fleet(test::built_path("failure_worker"), trial.ranks, plan);
    fleet.start_all();
    REQUIRE(fleet.reach(Stage::running, kHangSeconds));
    std::vector<int> ranks(static_cast<std::size_t>(trial.ranks));
    std::iota(ranks.begin(), ranks.end(), 0);
    std::shuffle(ranks.begin(), ranks.end(), random);
    const std::set<int> victims(ranks.begin(), ranks.begin() + killed);
    for (const int victim : victims) fleet.signal(victim, SIGKILL);
    for (const int victim : victims) fleet.kill_rank(victim);
    for (int rank = 0; rank < trial.ranks; ++rank) {
      if (victims.contains(rank)) continue;
      CHECK(fleet.exit_code(rank, kHangSeconds) == 0);
      const Report& report = fleet.report(rank);
      INFO("rank " << rank << " said: " << report.said);
      CHECK(report.status == GOSS_ERR_PEER);
      CHECK(report.failed_count == killed);
      CHECK(std::set<int>(report.failed, report.failed + report.failed_count) == victims);
      CHECK(report.failed[0] == first_named(report.said));
    }
  }
}

TEST_CASE("a stopped rank is a timeout for all others, within timeout + 2 s") {
  for (const std::string& transport : kTransports) {
    for (const int ranks : {4, 8}) {
      Trial trial{transport + kShortTimeout, ranks};
      INFO(text_of(trial));
      Fleet fleet(test::built_path("failure_worker"), ranks, plan_of(trial));
      fleet.start_all();
      REQUIRE(fleet.reach(Stage::running, kHangSeconds));
      const int stopped = ranks / 2;
      const test::Stalls stalls;
      const double stopped_at = now();
      fleet.signal(stopped, SIGSTOP);
      CHECK(fleet.reach(Stage::gone, kHangSeconds, stopped));
      check_survivors(fleet, stopped, GOSS_ERR_TIMEOUT);
      const double seconds = last_return(fleet, stopped) - stopped_at;
      CHECK(seconds - stalls.seconds() < kTimeoutSeconds + kPromisedSeconds);
      MESSAGE("SIGSTOP under " << text_of(trial) << ": last return after " << seconds << " s");
      fleet.signal(stopped, SIGCONT);
      CHECK(fleet.exit_code(stopped, kHangSeconds) == 0);  // it notices its own timeout, too, and leaves
      CHECK(fleet.report(stopped).status != GOSS_OK);
    }
  }
}

TEST_CASE("a rank that stays away from a call is named by all others") {
  std::vector<Trial> trials;
  constexpr int kLate = 2;
  std::deque<Fleet> fleets;  // at the same time, since they mostly wait for the timeout
  for (const std::string& transport : kTransports) {
    for (const char* topology : {" topology=ring", " topology=hypercube", " topology=complete"}) {
      trials.push_back({transport + topology + kShortTimeout, 4, Style::blocking, 1, 100'000});
      Plan plan = plan_of(trials.back());
      plan.late_rank = kLate;
      plan.late_call = 20;
      fleets.emplace_back(test::built_path("failure_worker"), 4, plan).start_all();
    }
  }
  for (std::size_t i = 0; i < trials.size(); ++i) {
    INFO(text_of(trials[i]));
    CHECK(fleets[i].reach(Stage::gone, kHangSeconds, kLate));
    check_survivors(fleets[i], kLate, GOSS_ERR_TIMEOUT);
    fleets[i].board().end = 1;
    CHECK(fleets[i].exit_code(kLate, kHangSeconds) == 0);
    CHECK(fleets[i].report(kLate).status != GOSS_OK);
  }
}

TEST_CASE("a rank that never starts is named by all others") {
  const Trial trial{kShared + " timeout=1", 4};
  for (const int absent : {0, 2}) {
    INFO("absent: rank " << absent);
    Fleet fleet(test::built_path("failure_worker"), trial.ranks, plan_of(trial));
    for (int rank = 0; rank < trial.ranks; ++rank) {
      if (rank != absent) fleet.start(rank);
    }
    CHECK(fleet.reach(Stage::gone, kHangSeconds, absent));
    for (int rank = 0; rank < trial.ranks; ++rank) {
      if (rank == absent) continue;
      INFO("rank " << rank << " said: " << fleet.report(rank).said);
      CHECK(fleet.report(rank).status == GOSS_ERR_TIMEOUT);
      const std::string wanted = absent == 0 ? std::to_string(fleet.port()) : std::to_string(absent);
      CHECK(std::string(fleet.report(rank).said).find(wanted) != std::string::npos);
      CHECK(fleet.exit_code(rank, kHangSeconds) == 0);
    }
  }
}

TEST_CASE("a port that is taken is a system error that names it") {
  const Trial trial{kShared + " timeout=1", 2};
  Fleet fleet(test::built_path("failure_worker"), trial.ranks, plan_of(trial));
  const Fd taken = listen_at(SocketAddress::loopback().with_port(fleet.port()));
  REQUIRE(taken.valid());
  fleet.start(0);
  fleet.start(1);
  CHECK(fleet.reach(Stage::gone, kHangSeconds));
  INFO("rank 0 said: " << fleet.report(0).said);
  CHECK(fleet.report(0).status == GOSS_ERR_SYSTEM);
  CHECK(std::string(fleet.report(0).said).find(std::to_string(fleet.port())) != std::string::npos);
  INFO("rank 1 said: " << fleet.report(1).said);
  CHECK(fleet.report(1).status == GOSS_ERR_TIMEOUT);  // the socket that has the port does not answer
}

}  // namespace gossamer::failure::failure_test
