// Failures between hosts, which are network namespaces (scripts/labs/netlab.sh): a rank dies, a host loses its network,
// or there is no route to it. Also, a ring crosses between hosts no more often than it must.
#include <fstream>
#include <numeric>
#include <set>

#include "tests/failure/hosts.hpp"
#include "tests/support/paths.hpp"

namespace gossamer::failure {
namespace {

constexpr double kVanishedSeconds = 10;  // within which the library promises to notice that a host has gone silent

std::uint64_t bytes_sent_by(int host) {
  const std::string file = sentence("/tmp/gossamer-lab-", lab(), "-bytes");
  in_lab(name_of_host(host), "cat /sys/class/net/eth0/statistics/tx_bytes > " + file);
  std::uint64_t bytes = 0;
  std::ifstream(file) >> bytes;
  std::remove(file.c_str());
  return bytes;
}

}  // namespace

TEST_CASE("kill -9 on another host: every survivor names the dead rank within 2 s") {
  double worst = 0;
  std::uint64_t seed = 20260400;
  for (const Style style : {Style::blocking, Style::wait_all}) {
    for (int victim = 0; victim < 4; ++victim) {
      const Trial trial{seed % 3 == 0 ? "transport=ucx" : "transport=auto", 4, style, 3, 500'000};
      INFO("seed " << seed << ", killed: rank " << victim << ", " << text_of(trial));
      std::mt19937_64 random(seed++);
      Fleet fleet(test::built_path("failure_worker"), trial.ranks, plan_of(trial));
      start_one_on_each(fleet);
      REQUIRE(fleet.reach(Stage::running, kHangSeconds));
      std::this_thread::sleep_for(std::chrono::microseconds(random() % 300'000));
      const test::Stalls stalls;
      const double killed_at = fleet.kill_rank(victim);
      CHECK(fleet.reach(Stage::gone, kHangSeconds, victim));
      CHECK(last_return(fleet, victim) - killed_at - stalls.seconds() < kPromisedSeconds);
      check_survivors(fleet, victim, GOSS_ERR_PEER);
      for (int rank = 0; rank < trial.ranks; ++rank) {
        if (rank == victim) continue;
        CHECK(fleet.report(rank).failed_count == 1);
        CHECK(fleet.report(rank).failed[0] == victim);
      }
      worst = std::max(worst, last_return(fleet, victim) - killed_at);
    }
  }
  MESSAGE("kill -9 between hosts: last survivor returned after " << worst << " s");
}

TEST_CASE("no route to a peer is a system error that names it") {
  const Trial trial{sentence("timeout=", kTimeoutSeconds), 4};
  const std::string route = "unreachable " + address_of(2) + "/32";
  in_lab(name_of_host(3), "ip route add " + route);
  Fleet fleet(test::built_path("failure_worker"), trial.ranks, plan_of(trial));
  start_one_on_each(fleet);
  CHECK(fleet.reach(Stage::gone, kHangSeconds));
  in_lab(name_of_host(3), "ip route del " + route);
  for (int rank = 0; rank < trial.ranks; ++rank) {
    INFO("rank " << rank << " said: " << fleet.report(rank).said);
    CHECK(fleet.report(rank).status == GOSS_ERR_SYSTEM);
    CHECK(std::string(fleet.report(rank).said).find("no route from rank 3 to rank 2") != std::string::npos);
  }
}

/// Links of another rate in both directions while it exists.
class SlowLinks {
 public:
  SlowLinks(int hosts, const std::string& rate, const std::string& burst = "256kb") : hosts_(hosts) {
    set(rate, burst);
  }
  ~SlowLinks() { set("1gbit", "256kb"); }
  SlowLinks(const SlowLinks&) = delete;
  SlowLinks& operator=(const SlowLinks&) = delete;

 private:
  void set(const std::string& rate, const std::string& burst) const {
    const std::string shape = sentence("root tbf rate ", rate, " burst ", burst, " latency 50ms");
    for (int host = 0; host < hosts_; ++host) {
      in_lab(name_of_host(host), "tc qdisc change dev eth0 " + shape);
      in_lab(sentence("gosslab-", lab(), "-switch"), sentence("tc qdisc change dev port", host, " ", shape));
    }
  }

  int hosts_;
};

TEST_CASE("calls queue behind slow links for longer than the timeout, and nobody is taken for dead") {
  // Each host sends 6 MB: 10 s at least.
  const Trial trial{"transport=ucx timeout=2", 4, Style::wait_all, 16, 60'000};
  Fleet fleet(test::built_path("failure_worker"), trial.ranks, plan_of(trial));
  const SlowLinks slow(trial.ranks, "5mbit");
  start_one_on_each(fleet);
  CHECK(fleet.reach(Stage::running, 4 * kHangSeconds));
  for (int rank = 0; rank < trial.ranks; ++rank) {
    INFO("rank " << rank << " said: " << fleet.report(rank).said);
    CHECK(fleet.report(rank).at() == Stage::running);
  }
}

TEST_CASE("a message takes several timeouts, and neither its receiver nor those who wait for that rank give up") {
  // Messages of 4 MiB take 8 s to and from host 0.
  const Trial trial{"timeout=3 message_kib=4096", 4, Style::blocking, 1, 17'000'000};
  Fleet fleet(test::built_path("failure_worker"), trial.ranks, plan_of(trial));
  start_one_on_each(fleet);
  REQUIRE(fleet.reach(Stage::running, kHangSeconds));
  const SlowLinks slow(1, "4mbit", "70kb");
  std::this_thread::sleep_for(std::chrono::seconds(12));
  for (int rank = 0; rank < trial.ranks; ++rank) {
    INFO("rank " << rank << " said: " << fleet.report(rank).said);
    CHECK(fleet.report(rank).at() == Stage::running);
  }
}

TEST_CASE("hosts that reach their neighbours only do without shortcuts") {
  const Trial trial{"topology=ring", 4};
  // Rank 3 dials rank 1: it is refused at once, or gets no answer.
  for (const auto& [from, to] : {std::pair(3, 1), {1, 3}}) {
    const std::string route = "blackhole " + address_of(to) + "/32";
    in_lab(name_of_host(from), "ip route add " + route);
    Fleet fleet(test::built_path("failure_worker"), trial.ranks, plan_of(trial));
    start_one_on_each(fleet);
    CHECK(fleet.reach(Stage::running, kHangSeconds));
    for (int rank = 0; rank < trial.ranks; ++rank) CHECK(fleet.report(rank).at() == Stage::running);
    in_lab(name_of_host(from), "ip route del " + route);
  }
}

TEST_CASE("a rank dies while messages queue behind slow links: none lands in memory that survivors have freed") {
  std::string config;
  SUBCASE("by default") {
    config = "transport=auto";
  }
  SUBCASE("over UCX") {
    config = "transport=ucx";
  }
  const Trial trial{config, 4, Style::wait_all, 4, 1'000'000};
  const int victim = 1;
  Fleet fleet(test::built_path("failure_worker"), trial.ranks, plan_of(trial));
  start_one_on_each(fleet);
  REQUIRE(fleet.reach(Stage::running, kHangSeconds));
  const SlowLinks slow(trial.ranks, "20mbit");
  std::this_thread::sleep_for(std::chrono::seconds(4));  // until some messages are received into the program's memory
  fleet.kill_rank(victim);
  CHECK(fleet.reach(Stage::gone, kHangSeconds, victim));
  check_survivors(fleet, victim, GOSS_ERR_PEER);
}

/// Two ranks on each of two hosts. `tensors`: that a host sends to the other one in each call. `neighbours`: with which
/// a rank would mix.
void check_crossings(const std::string& node, double tensors, std::size_t neighbours) {
  INFO(node);
  // Ranks 0 and 2 are on one host, 1 and 3 on the other: a ring in the order of ranks would cross four times.
  const Trial trial{"topology=ring " + node, 4, Style::blocking, 1, 1'000'000};
  const int n = trial.ranks;
  Fleet fleet(test::built_path("failure_worker"), n, plan_of(trial));
  fleet.board().plan.gather = n;
  for (int host = 0; host < 2; ++host) {
    const std::string two = sentence("RANK=", host, " \"$@\" & RANK=", host + 2, " \"$@\"; wait");
    start_on(fleet, host, host, {"sh", "-c", two, "sh"});
  }
  REQUIRE(fleet.reach(Stage::running, kHangSeconds));
  for (int rank = 0; rank < n; ++rank) {
    const Report& report = fleet.report(rank);
    const std::set<int> around(report.around, report.around + report.around_count);
    INFO("rank " << rank);
    CHECK(around.size() == neighbours);
    CHECK(around.contains((rank + 2) % n));  // the other rank of this host
  }
  const double per_call = tensors * static_cast<double>(trial.elements) * sizeof(float);
  for (int host = 0; host < 2; ++host) {
    // The calls go on while the bytes are read, so the calls are counted before and after each reading.
    const auto calls = [&] { return static_cast<double>(fleet.report(host).calls.load()); };
    const double before_first = calls();
    const std::uint64_t first_byte = bytes_sent_by(host);
    const double after_first = calls();
    const Deadline deadline = Deadline::in(kHangSeconds);
    while (calls() < after_first + 40 && !deadline.expired()) usleep(1000);
    const double before_last = calls();
    const double sent = static_cast<double>(bytes_sent_by(host) - first_byte) / per_call;
    const double least = sent / (calls() - before_first);
    const double most = sent / (before_last - after_first);
    MESSAGE("host " << host << " sends " << least << " to " << most << " times what it should");
    CHECK(most > 0.8);
    CHECK(least < 1.3);  // headers, acknowledgements, and the calls cut at both ends
  }
}

TEST_CASE("in a ring one rank of each host sends to the other host") {
  check_crossings("node=off", 2.0 * 3 / 4, 2);
}

TEST_CASE("hosts whose ranks sum in shared memory send no more than if they had one rank each") {
  check_crossings("node=auto", 2.0 * 1 / 2, 3);
}

// The last test, since for a while after it the other hosts lack the hardware address of this one.
TEST_CASE("a host that goes silent is a dead peer within 10 s") {
  const Trial trial{"transport=auto", 4, Style::blocking, 1, 500'000};
  const int silent = 2;
  Fleet fleet(test::built_path("failure_worker"), trial.ranks, plan_of(trial));
  start_one_on_each(fleet);
  REQUIRE(fleet.reach(Stage::running, kHangSeconds));
  const std::string link = sentence("ip link set port", silent, " ");
  const test::Stalls stalls;
  const double cut_at = now();
  in_lab(sentence("gosslab-", lab(), "-switch"), link + "down");
  CHECK(fleet.reach(Stage::gone, kHangSeconds, silent));
  in_lab(sentence("gosslab-", lab(), "-switch"), link + "up");
  check_survivors(fleet, silent, GOSS_ERR_PEER);
  const double seconds = last_return(fleet, silent) - cut_at;
  CHECK(seconds - stalls.seconds() < kVanishedSeconds + kPromisedSeconds);
  MESSAGE("cable cut: last survivor returned after " << seconds << " s");
}

}  // namespace gossamer::failure
