// The descriptors that a rank needs on a host with many ranks, and the one bell by which these ranks wake each other.
#include <doctest/doctest.h>
#include <sys/epoll.h>

#include <array>
#include <atomic>
#include <filesystem>
#include <iterator>
#include <string>
#include <vector>

#include "lib/engine/sleeper.hpp"
#include "lib/host/host_bell.hpp"
#include "net/socket.hpp"
#include "tests/support/team_world.hpp"

namespace gossamer::test::descriptors_process_test {
namespace {

std::ptrdiff_t open_files() {
  const std::filesystem::directory_iterator files("/proc/self/fd");
  return std::distance(begin(files), end(files));
}

/// By rank: the descriptors that a communicator with so many tensors has taken.
std::vector<int> descriptors_with(int ranks, int tensors) {
  const auto outcomes = run_processes(ranks, kHangSeconds, [&](int rank, ForkedRanks& team) {
    const std::ptrdiff_t before = open_files();
    const CommHandle comm = meet(team, rank, "topology=ring node=on timeout=30");
    const std::size_t count = 100;
    for (int i = 0; i < tensors; ++i) {
      goss_tensor* tensor = nullptr;
      ok(goss_tensor_create(comm.get(), sentence("t", i).c_str(), GOSS_FLOAT32, 1, &count, nullptr, &tensor), "tensor");
    }
    ok(goss_barrier(comm.get()), "goss_barrier");
    const std::ptrdiff_t taken = open_files() - before;
    team.barrier();
    return std::to_string(taken);
  });
  std::vector<int> counts;
  for (const Outcome& outcome : outcomes) {
    REQUIRE_MESSAGE((outcome.in_time && outcome.status == Status::ok), outcome.said);
    counts.push_back(std::stoi(outcome.said));
  }
  return counts;
}

/// A rank's Sleeper, with the epoll set of its engine.
struct Listener {
  explicit Listener(const HostBell& first) : bell(first.file()) {
    sleeper.show_in(asleep, bell.descriptor());
    sleeper.add_to(epoll.get());
  }
  /// Says whether a sleep would end at once.
  [[nodiscard]] bool is_woken() const {
    std::array<epoll_event, 2> events{};
    return epoll_wait(epoll.get(), events.data(), static_cast<int>(events.size()), 0) > 0;
  }

  HostBell bell;
  std::atomic<bool> asleep{false};
  Sleeper sleeper;
  Fd epoll{epoll_create1(EPOLL_CLOEXEC)};
};

}  // namespace

TEST_CASE("a rank needs no more descriptors among 16 ranks with 20 tensors than among 4 ranks with one tensor") {
  const std::vector<int> few = descriptors_with(4, 1);
  const std::vector<int> many = descriptors_with(16, 20);
  CHECK(std::ranges::max(many) <= std::ranges::max(few));
}

TEST_CASE("each ring of the host's bell ends one sleep of every rank, also after more rings than a pipe holds") {
  const HostBell first;
  const Listener one(first);
  const Listener other(first);
  CHECK_FALSE(one.is_woken());
  for (const int rings : {1, 1, 2, 70'000, 1}) {
    for (const HostBell* const bell : {&first, &one.bell}) {
      for (int i = 0; i < rings; ++i) bell->ring();
      for (const Listener* const listener : {&one, &other}) {
        CHECK(listener->is_woken());
        CHECK_FALSE(listener->is_woken());
      }
    }
  }
}

TEST_CASE("another thread ends one sleep of its own rank, and of no other") {
  const HostBell first;
  Listener one(first);
  Listener other(first);
  for (int sleep = 0; sleep < 3; ++sleep) {
    one.sleeper.begin();
    other.sleeper.begin();
    one.sleeper.wake();
    CHECK(one.is_woken());
    CHECK_FALSE(one.is_woken());
    CHECK_FALSE(other.is_woken());
    one.sleeper.end();
    other.sleeper.end();
  }
}

}  // namespace gossamer::test::descriptors_process_test
