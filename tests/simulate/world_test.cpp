// The simulated world against what its model promises, worked out by hand.
#include "tools/simulate/world.hpp"

#include <doctest/doctest.h>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <exception>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "base/deadline.hpp"
#include "base/error.hpp"
#include "lib/bootstrap/bootstrap.hpp"
#include "transport/carrier.hpp"

namespace gossamer::test::world_test {
namespace {

using simulation::check;
using simulation::Cluster;
using simulation::Comm;
using simulation::Rank;
using simulation::World;

constexpr Link kLink{1e-3, 1e6};  // A thousand bytes take as long as the latency.

doctest::Approx milliseconds(double count) {
  return doctest::Approx(count * 1e-3).scale(0).epsilon(1e-3);
}

/// Each pair is a message of `bytes` from one rank to another, and all leave at time 0. Returns when the last has
/// arrived.
double last_arrival(const Cluster& cluster, const std::vector<std::pair<int, int>>& pairs, std::size_t bytes,
                    double seconds_per_byte = 0) {
  double last = 0;
  World(cluster).run([&](Rank& rank) {
    rank.station().seconds_per_byte = seconds_per_byte;
    const std::unique_ptr<Endpoint> endpoint = rank.bootstrap().carrier->open({});
    std::vector<std::byte> data(bytes);
    std::vector<Transfer> transfers(pairs.size());
    for (std::size_t i = 0; i < pairs.size(); ++i) {
      const auto [from, to] = pairs[i];
      if (rank.number() == from || rank.number() == to) endpoint->connect(from + to - rank.number(), {}, false);
      if (rank.number() == from) endpoint->send(to, i, data, transfers[i]);
      if (rank.number() == to) endpoint->receive(from, i, data, transfers[i]);
    }
    const std::atomic<bool> asleep = true;
    for (const Transfer& transfer : transfers) {
      while (transfer.state == Transfer::State::pending) {
        if (!endpoint->progress()) VirtualTime::active()->sleep(std::chrono::hours(1), asleep);
      }
      CHECK(transfer.status == Status::ok);
    }
    last = rank.now();
  });
  return last;
}

std::optional<Error> failure_of(const Cluster& cluster, FunctionRef<void(Rank&)> program) {
  try {
    World(cluster).run(program);
  } catch (const Error& error) {
    return error;
  }
  return std::nullopt;
}

}  // namespace

TEST_CASE("a simulated message takes the latency, and its bytes take their time on the busiest link") {
  const Cluster four{.ranks = 4, .link = kLink};
  CHECK(last_arrival(four, {{0, 1}}, 0) == milliseconds(1));
  CHECK(last_arrival(four, {{0, 1}}, 5000) == milliseconds(1 + 5));
  CHECK(last_arrival(four, {{0, 1}, {1, 0}, {2, 3}}, 5000) == milliseconds(1 + 5));
  CHECK(last_arrival(four, {{0, 1}, {0, 2}, {0, 3}}, 5000) == milliseconds(1 + 15));
  CHECK(last_arrival(four, {{1, 0}, {2, 0}, {3, 0}}, 5000) == milliseconds(1 + 15));
}

TEST_CASE("simulated ranks share their host's link, and hosts share their rack's uplink") {
  const Cluster hosts{.ranks = 4, .ranks_per_host = 2, .link = kLink};
  CHECK(last_arrival(hosts, {{0, 2}, {1, 3}}, 5000) == milliseconds(1 + 10));
  CHECK(last_arrival(hosts, {{0, 1}}, 5000) == milliseconds(0.001 + 0.001));  // 1 µs and 5 GB/s

  const Cluster racks{.ranks = 4, .link = kLink, .hosts_per_rack = 2, .uplink_bytes_per_second = 0.5e6};
  CHECK(last_arrival(racks, {{0, 1}, {2, 3}}, 5000) == milliseconds(1 + 5));
  CHECK(last_arrival(racks, {{0, 2}, {3, 1}}, 5000) == milliseconds(1 + 10));
  CHECK(last_arrival(racks, {{0, 2}, {1, 3}}, 5000) == milliseconds(1 + 20));
}

TEST_CASE("a simulated processor works on one message while the next one travels") {
  const Cluster two{.ranks = 2, .link = kLink};
  CHECK(last_arrival(two, {{0, 1}, {0, 1}}, 5000, 0.2e-6) == milliseconds(1 + 10 + 1));
  CHECK(last_arrival(two, {{0, 1}, {0, 1}}, 5000, 2e-6) == milliseconds(1 + 5 + 20));
}

TEST_CASE("a round of the simulated bootstrap takes log2 n latencies and the time of the others' blobs") {
  World({.ranks = 5, .link = kLink}).run([](Rank& rank) {
    rank.compute(1e-3 * rank.number());
    const Clock::time_point start = Clock::now();
    const std::vector<std::byte> all = rank.bootstrap().allgather(std::vector(500, std::byte(rank.number())));
    REQUIRE(all.size() == 2500);
    for (std::size_t i = 0; i < 5; ++i) CHECK(all[500 * i + 499] == std::byte(i));
    CHECK(rank.now() == milliseconds(4 + 3 + 2));
    CHECK(seconds_since(start) == milliseconds(9 - rank.number()));
    CHECK(rank.counts().bootstrap_bytes == 2000);
  });
  CHECK(VirtualTime::active() == nullptr);
}

TEST_CASE("each simulated rank has its own exceptions and its own last error") {
  World({.ranks = 3}).run([](Rank& rank) {
    const std::string own = sentence("codec", rank.number());
    CHECK(std::uncaught_exceptions() == 0);
    const std::size_t one = 1;
    float value = 0;
    std::size_t bytes = 0;
    CHECK(goss_codec_apply(own.c_str(), &value, &value, 1, &one, 0, &bytes) == GOSS_ERR_ARGUMENT);
    try {
      try {
        throw std::runtime_error(own);
      } catch (...) {
        rank.compute(1 + rank.number());  // The rank that has caught first goes on first.
        throw;
      }
    } catch (const std::runtime_error& error) {
      CHECK(error.what() == own);
    }
    CHECK(std::string(goss_last_error()).find(own) != std::string::npos);
  });
}

TEST_CASE("a simulated rank that fails ends the ranks that wait for it") {
  for (const int ranks_per_host : {1, 4}) {
    for (const bool in_call : {false, true}) {
      int ended = 0;
      const auto error = failure_of({.ranks = 8, .ranks_per_host = ranks_per_host}, [&](Rank& rank) {
        const Comm comm = rank.connect("timeout=1");
        if (rank.number() == 5) fail(Status::numeric, "the first error");
        if (in_call) {
          CHECK(goss_barrier(comm.get()) != GOSS_OK);
        } else {
          CHECK_THROWS_AS(rank.barrier(), Error);
        }
        ++ended;
      });
      REQUIRE(error.has_value());
      CHECK(std::string(error->what()) == "the first error");
      CHECK(ended == 7);
    }
  }
}

TEST_CASE("timeouts pass in virtual time") {
  World({.ranks = 2}).run([](Rank& rank) {
    const Comm comm = rank.connect("timeout=20");
    if (rank.number() == 1) return rank.compute(3600);
    CHECK(goss_barrier(comm.get()) == GOSS_ERR_TIMEOUT);
    CHECK(rank.now() == doctest::Approx(20).epsilon(0.01));
  });
}

TEST_CASE("simulated ranks of a host sum in shared memory") {
  World({.ranks = 12, .ranks_per_host = 4}).run([](Rank& rank) {
    const Comm comm = rank.connect("");
    std::vector<float> values(300000, static_cast<float>(rank.number()));
    check(goss_comm_allreduce(comm.get(), values.data(), values.data(), values.size(), GOSS_FLOAT32, GOSS_SUM, ""));
    CHECK(values == std::vector<float>(300000, 66));
    // A quarter of the 1.2 MB goes round three hosts.
    CHECK(rank.counts().bytes_sent == doctest::Approx(2.0 * 2 / 3 * 300000).epsilon(0.02));
    CHECK(rank.counts().bytes_to_other_hosts == doctest::Approx(rank.counts().bytes_sent).epsilon(0.01));
    CHECK(rank.now() < 1e-3);  // No rank has slept until its engine's next look at the clock.
  });
}

}  // namespace gossamer::test::world_test
