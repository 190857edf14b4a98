// Under on_failure=continue gossip goes on when ranks are killed. Ranks are processes here, over UCX.
#include <doctest/doctest.h>

#include <cmath>
#include <regex>
#include <set>

#include "lib/gossip/survivors.hpp"
#include "tests/failure/checks.hpp"
#include "tests/support/paths.hpp"

namespace gossamer::failure::gossip_failure_test {
namespace {

constexpr int kRanks = 8;
constexpr std::size_t kElements = 33'000;  // enough for two messages in a round
constexpr std::uint64_t kFurther = 20;     // calls at a time that the survivors make until all know the failed ranks

struct Scenario {
  std::string topology;
  std::string mixing;   ///< empty: goss_push and goss_pull
  int killed;           ///< number of ranks
  std::uint64_t calls;  ///< in the first half of them ranks are killed
  double apart;         ///< largest difference at the end between models that can still mix
  std::string codec = "identity";
  bool reduces = false;  ///< an all-reduce before each round, until one fails

  [[nodiscard]] std::string config() const {
    return sentence("on_failure=continue log=error topology=", topology, mixing.empty() ? "" : " mixing=", mixing);
  }
};

template <typename Predicate>
bool wait_until(Predicate&& is) {
  for (const Deadline deadline = Deadline::in(kHangSeconds); !is();) {
    if (deadline.expired()) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  return true;
}

/// A job in which ranks are killed, and the checks of its survivors.
class GossipJob {
 public:
  GossipJob(const Scenario& scenario, std::uint64_t seed)
      : scenario_(scenario),
        random_(seed),
        topology_(Topology::from_spec(scenario.topology, std::vector<Place>(kRanks))),
        fleet_(test::built_path("gossip_worker"), kRanks, plan_of(scenario, seed)) {}

  void run() {
    fleet_.board().allowed = scenario_.calls;
    fleet_.start_all();
    kill_ranks();
    REQUIRE_MESSAGE(all_survivors([&](const Report& report) { return report.calls >= scenario_.calls; }), summary());
    spread_news();
    if (scenario_.mixing.empty()) drain();
    fleet_.board().end = 1;
    REQUIRE(all_survivors([](const Report& report) { return report.at() == Stage::gone; }));
    for (const int rank : survivors_) CHECK(fleet_.exit_code(rank, kHangSeconds) == 0);
    check_calls();
    check_models();
    if (weighted()) check_weights();
  }

 private:
  static Plan plan_of(const Scenario& scenario, std::uint64_t seed) {
    Plan plan;
    copy_text(plan.config, sizeof plan.config, scenario.config());
    copy_text(plan.codec, sizeof plan.codec, scenario.codec);
    plan.elements = kElements;
    if (scenario.mixing.empty()) plan.gossip = Gossip::push_pull;
    if (scenario.reduces) plan.gossip = Gossip::all_reduce_and_mix;
    plan.seed = seed;
    return plan;
  }
  [[nodiscard]] bool weighted() const {
    return scenario_.mixing.empty() || find_gossip_method(scenario_.mixing).graph.sums == Stochastic::columns;
  }

  void kill_ranks() {
    std::vector<int> order(kRanks);
    for (int rank = 0; rank < kRanks; ++rank) order[static_cast<std::size_t>(rank)] = rank;
    std::shuffle(order.begin(), order.end(), random_);
    survivors_.assign(order.begin() + scenario_.killed, order.end());
    std::sort(survivors_.begin(), survivors_.end());
    // In asynchronous gossip a rank may make its calls while others are still registering the tensor.
    REQUIRE_MESSAGE(fleet_.reach(Stage::running, kHangSeconds), summary());
    for (const int victim : std::span(order).first(static_cast<std::size_t>(scenario_.killed))) {
      const std::uint64_t moment = 1 + random_() % (scenario_.calls / 2);
      INFO("to be killed: rank " << victim << ", in call " << moment);
      REQUIRE_MESSAGE(wait_until([&] { return fleet_.report(victim).calls >= moment; }), summary());
      std::this_thread::sleep_for(std::chrono::microseconds(random_() % 2000));
      fleet_.kill_rank(victim);
      victims_.insert(victim);
    }
  }

  template <typename Predicate>
  bool all_survivors(Predicate&& is) {
    return wait_until([&] {
      return std::ranges::all_of(
          survivors_, [&](int rank) { return is(fleet_.report(rank)) || fleet_.report(rank).status != GOSS_OK; });
    });
  }

  /// Lets the survivors make further calls until each knows all failed ranks of which news can reach it.
  void spread_news() {
    const auto knows = [&](int rank) {
      const Report& report = fleet_.report(rank);
      std::set<int> known(report.failed, report.failed + report.failed_so_far);
      return std::ranges::includes(known, failed_in_reach(rank));
    };
    std::uint64_t calls = scenario_.calls;
    const bool spread = wait_until([&] {
      fleet_.board().allowed = calls += kFurther;
      REQUIRE_MESSAGE(all_survivors([&](const Report& report) { return report.calls >= calls; }), summary());
      return std::ranges::all_of(survivors_, knows) && all_have_pulled_enough();
    });
    REQUIRE_MESSAGE(spread, summary());
  }
  /// In asynchronous gossip calls do not wait for messages: have there been enough for the models to come together?
  [[nodiscard]] bool all_have_pulled_enough() const {
    constexpr std::uint64_t kEnough = 60;
    if (!scenario_.mixing.empty()) return true;
    return std::ranges::all_of(survivors_, [&](int rank) {
      const bool alone = !cut_off_from(rank, topology_, [&](int other) { return victims_.contains(other); }).empty();
      return alone || fleet_.report(rank).got >= kEnough;
    });
  }
  /// The failed neighbours of this rank and of all survivors to which it is still connected.
  [[nodiscard]] std::set<int> failed_in_reach(int rank) const {
    std::set<int> reached = {rank};
    std::set<int> failed;
    for (std::vector<int> unvisited = {rank}; !unvisited.empty();) {
      const int here = unvisited.back();
      unvisited.pop_back();
      for (const int other : topology_.neighbours(here)) {
        if (victims_.contains(other)) failed.insert(other);
        if (!victims_.contains(other) && reached.insert(other).second) unvisited.push_back(other);
      }
    }
    return failed;
  }

  /// Waits until no message is in flight: none arrives while every rank pulls many times.
  void drain() {
    const auto total = [&](std::atomic<std::uint64_t> Report::*count) {
      std::uint64_t sum = 0;
      for (const int rank : survivors_) sum += fleet_.report(rank).*count;
      return sum;
    };
    for (std::uint64_t seen = 0, before = 1; seen != before;) {
      before = total(&Report::got);
      const std::uint64_t enough = total(&Report::drains) + 30 * survivors_.size();
      REQUIRE(wait_until([&] { return total(&Report::drains) >= enough; }));
      seen = total(&Report::got);
    }
  }

  void check_calls() const {
    for (const int rank : survivors_) {
      const Report& report = fleet_.report(rank);
      INFO("rank " << rank << ": " << report.said);
      CHECK(report.status == GOSS_OK);
      const std::set<int> failed(report.failed, report.failed + report.failed_count);
      CHECK(std::ranges::includes(victims_, failed));
      CHECK(std::ranges::includes(failed, failed_in_reach(rank)));
      for (const int later : report.later_status) CHECK(later == GOSS_ERR_PEER);
      CHECK(failed.contains(first_named(report.said)));
      for (const int victim : failed) {
        CHECK(std::string(report.described).find(sentence("failed: rank ", victim)) != std::string::npos);
      }
      const bool says_cut_off = std::strstr(report.described, "cut off") != nullptr;
      CHECK(says_cut_off == !cut_off_from(rank, topology_, [&](int other) { return failed.contains(other); }).empty());
    }
  }

  /// Models that can still mix have come together, and no value lies outside the range of the first models.
  void check_models() const {
    const auto failed = [&](int rank) { return victims_.contains(rank); };
    double apart = 0;
    for (const int rank : survivors_) {
      const std::vector<int> away = cut_off_from(rank, topology_, failed);
      const Report& report = fleet_.report(rank);
      const bool exact = scenario_.mixing.empty() || scenario_.mixing == "average" || scenario_.mixing == "push-sum";
      if (exact) CHECK(report.outside < 1e-5);
      for (const int other : survivors_) {
        if (std::ranges::find(away, other) != away.end()) continue;
        for (std::size_t i = 0; i < kSamples; ++i) {
          const float difference = report.samples[i] - fleet_.report(other).samples[i];
          apart = std::max(apart, static_cast<double>(std::abs(difference)));
        }
      }
    }
    CHECK(apart < scenario_.apart);
  }

  void check_weights() const {
    static const std::regex kGone("weight that went to rank ([0-9]+) and did not come back: ([-+.e0-9]+)");
    auto weights = static_cast<double>(victims_.size());
    double living = 0;
    for (const int rank : survivors_) {
      const std::string text = fleet_.report(rank).described;
      living += fleet_.report(rank).weight;
      std::set<int> told;
      for (std::sregex_iterator gone(text.begin(), text.end(), kGone); gone != std::sregex_iterator(); ++gone) {
        told.insert(std::stoi((*gone)[1]));
        weights += std::stod((*gone)[2]);
      }
      CHECK(told == victims_);
    }
    CHECK(living <= kRanks + 1e-9);
    CHECK(std::abs(living + weights - kRanks) < 1e-9);
  }

  [[nodiscard]] std::string summary() const {
    std::string text;
    for (int rank = 0; rank < kRanks; ++rank) {
      const Report& report = fleet_.report(rank);
      text += sentence("\nrank ", rank, victims_.contains(rank) ? " (killed)" : "", ": ", report.calls.load(),
                       " calls, ", report.got.load(), " messages, ", report.failed_so_far.load(), " failed:");
      for (int i = 0; i < report.failed_so_far; ++i) text += sentence(" ", report.failed[i]);
      text += sentence("; ", report.said);
    }
    return text;
  }

  const Scenario& scenario_;
  std::mt19937_64 random_;
  Topology topology_;
  Fleet fleet_;
  std::vector<int> survivors_;
  std::set<int> victims_;
};

void run_each(const std::vector<Scenario>& scenarios, std::uint64_t first_seed) {
  std::uint64_t seed = first_seed;
  for (const Scenario& scenario : scenarios) {
    for (int i = 0; i < trials_of_each(); ++i, ++seed) {
      INFO("seed " << seed << ": " << scenario.config() << ", " << scenario.codec << ", " << scenario.killed << " of "
                   << kRanks << " are killed");
      GossipJob(scenario, seed).run();
    }
  }
}

}  // namespace

TEST_CASE("average goes on when 1, 2 and 3 of 8 ranks are killed") {
  run_each({{"ring", "average", 1, 200, 0.02}, {"ring", "average", 2, 200, 0.02}, {"complete", "average", 3, 40, 1e-3}},
           20261100);
}

TEST_CASE("push-sum goes on, and the survivors account for their weights") {
  run_each({{"exponential", "push-sum", 1, 60, 1e-3},
            {"one-peer-exponential", "push-sum", 2, 60, 2.0},
            {"exponential", "push-sum", 3, 60, 1e-3}},
           20261200);
}

TEST_CASE("compressed gossip goes on") {
  run_each({{"complete", "deepsqueeze:eta=0.5", 1, 40, 0.5, "int8"},
            {"torus:2x4", "choco:gamma=0.3", 2, 80, 1.0, "topk:ratio=0.3"},
            {"torus:2x4", "choco", 2, 80, 1.0, "topk:ratio=0.3"},
            {"exponential", "choco-push-sum:gamma=0.3", 3, 80, 1.0, "topk:ratio=0.3"}},
           20261300);
}

TEST_CASE("a death during an all-reduce fails all-reduces, and gossip goes on") {
  run_each({{"ring", "average", 1, 100, 0.02, "identity", true},
            {"hypercube", "choco:gamma=0.3", 2, 100, 0.1, "int8", true}},
           20261500);
}

TEST_CASE("asynchronous gossip goes on, and the survivors account for their weights") {
  run_each({{"exponential", "", 1, 150, 0.5}, {"exponential", "", 3, 150, 0.5}}, 20261400);
}

TEST_CASE("under on_failure=continue shared memory is refused") {
  Plan plan;
  copy_text(plan.config, sizeof plan.config, "on_failure=continue transport=ucx:tls=posix+self");
  copy_text(plan.codec, sizeof plan.codec, "identity");
  plan.elements = 1000;
  Fleet fleet(test::built_path("gossip_worker"), 2, plan);
  fleet.start_all();
  REQUIRE(fleet.reach(Stage::gone, kHangSeconds));
  for (const int rank : {0, 1}) {
    INFO("rank " << rank << " said: " << fleet.report(rank).said);
    CHECK(fleet.report(rank).status == GOSS_ERR_ARGUMENT);
    CHECK(std::strstr(fleet.report(rank).said, "tls=self+tcp") != nullptr);
  }
}

TEST_CASE("a stopped rank is a timeout for all others, also under on_failure=continue") {
  Plan plan;
  copy_text(plan.config, sizeof plan.config, "on_failure=continue topology=complete timeout=2");
  copy_text(plan.codec, sizeof plan.codec, "identity");
  plan.elements = 1000;
  Fleet fleet(test::built_path("gossip_worker"), 4, plan);
  fleet.board().allowed = UINT64_MAX;
  fleet.start_all();
  REQUIRE(fleet.reach(Stage::running, kHangSeconds));
  fleet.signal(2, SIGSTOP);
  CHECK(fleet.reach(Stage::gone, kHangSeconds, 2));
  for (const int rank : {0, 1, 3}) {
    INFO("rank " << rank << " said: " << fleet.report(rank).said);
    CHECK(fleet.report(rank).status == GOSS_ERR_TIMEOUT);
    CHECK(first_named(fleet.report(rank).said) == 2);
  }
  fleet.signal(2, SIGCONT);
  CHECK(fleet.exit_code(2, kHangSeconds) == 0);
  CHECK(fleet.report(2).status != GOSS_OK);
}

}  // namespace gossamer::failure::gossip_failure_test
