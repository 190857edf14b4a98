// Work that threads share.
#include "base/threads.hpp"

#include <doctest/doctest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <cfenv>
#include <functional>
#include <mutex>
#include <set>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

namespace gossamer::test::threads_test {
namespace {

/// How often each of `count` pieces has been done.
std::vector<int> times_done(std::size_t count) {
  std::vector<std::atomic<int>> times(count);
  share_work(count, [&](std::size_t i) { ++times[i]; });
  return {times.begin(), times.end()};
}

}  // namespace

TEST_CASE("every piece is done once, whatever the number of threads") {
  for (const std::size_t threads : {1U, 2U, 5U}) {
    const Threads some(threads);
    for (const std::size_t count : {0U, 1U, 2U, 3U, 1000U}) {
      for (int i = 0; i < 100; ++i) CHECK(times_done(count) == std::vector<int>(count, 1));
    }
  }
  CHECK(times_done(10) == std::vector<int>(10, 1));
}

TEST_CASE("pieces cover the whole, without overlap") {
  const Threads three(3);
  for (const std::size_t total : {0U, 1U, 63U, 64U, 65U, 1000U}) {
    std::vector<int> times(total);
    std::atomic<int> calls{0};
    in_pieces(total, 64, [&](std::size_t first, std::size_t size) {
      ++calls;
      for (std::size_t i = first; i < first + size; ++i) ++times[i];
    });
    CHECK(times == std::vector<int>(total, 1));
    CHECK(calls == (total <= 64 ? 1 : static_cast<int>((total + 63) / 64)));
  }
}

TEST_CASE("results of pieces are combined in order, whatever the number of threads") {
  const auto text = [](std::size_t first, std::size_t size) {
    return std::to_string(first) + "+" + std::to_string(size) + " ";
  };
  for (const std::size_t threads : {1U, 4U}) {
    const Threads some(threads);
    CHECK(fold_pieces(0, 8, text, std::plus<>()) == "0+0 ");
    CHECK(fold_pieces(8, 8, text, std::plus<>()) == "0+8 ");
    CHECK(fold_pieces(20, 8, text, std::plus<>()) == "0+8 8+8 16+4 ");
    const std::string all = fold_pieces(64 * 8 + 1, 8, text, std::plus<>());  // at most 64 pieces: larger ones
    CHECK(all.starts_with("0+16 16+16 "));
    CHECK(all.ends_with(" 496+16 512+1 "));
  }
}

TEST_CASE("several threads work together, and other callers do not wait for them") {
  const Threads four(4);
  std::mutex mutex;
  std::set<std::thread::id> workers;
  std::atomic<int> here{0};
  share_work(4, [&](std::size_t) {
    ++here;
    while (here < 4) std::this_thread::yield();  // four threads are at it, or this never ends
    const std::lock_guard lock(mutex);
    workers.insert(std::this_thread::get_id());
    share_work(3, [](std::size_t) {});  // while all help elsewhere
  });
  CHECK(workers.size() == 4);
}

TEST_CASE("a thread without work helps with the work that another thread shares out") {
  const Threads two(2);
  for (const bool is_callers : {false, true}) {
    const std::thread::id caller = std::this_thread::get_id();
    std::atomic<int> outer{0};
    std::atomic<int> inner{0};
    const auto meet = [](std::atomic<int>& here) {
      for (++here; here < 2;) std::this_thread::yield();
    };
    share_work(2, [&](std::size_t) {
      meet(outer);
      if ((std::this_thread::get_id() == caller) == is_callers) share_work(2, [&](std::size_t) { meet(inner); });
    });
    CHECK(inner == 2);
  }
}

TEST_CASE("helpers compute in the floating-point mode that the caller has set since they began") {
  const Threads two(2);
  std::atomic<int> here{0};
  std::vector<int> modes(2);
  std::fesetround(FE_UPWARD);
  share_work(2, [&](std::size_t i) {
    for (++here; here < 2;) std::this_thread::yield();
    modes[i] = std::fegetround();
  });
  std::fesetround(FE_TONEAREST);
  CHECK(modes == std::vector<int>(2, FE_UPWARD));
}

TEST_CASE("an exception in one piece reaches the caller, and the threads work on") {
  for (const std::size_t threads : {1U, 3U}) {
    const Threads some(threads);
    for (int i = 0; i < 100; ++i) {
      std::atomic<int> under_way{0};
      CHECK_THROWS_WITH_AS(share_work(50,
                                      [&](std::size_t piece) {
                                        ++under_way;
                                        std::this_thread::yield();
                                        --under_way;
                                        if (piece % 10 == 7) throw std::runtime_error("a bad piece");
                                      }),
                           "a bad piece", std::runtime_error);
      CHECK(under_way == 0);
      CHECK(times_done(10) == std::vector<int>(10, 1));
    }
  }
}

TEST_CASE("a forked process does its work alone") {
  const Threads two(2);
  CHECK(times_done(50) == std::vector<int>(50, 1));
  const pid_t child = ::fork();
  if (child == 0) ::_exit(times_done(50) == std::vector<int>(50, 1) ? 0 : 1);
  int status = -1;
  ::waitpid(child, &status, 0);
  CHECK(status == 0);
}

}  // namespace gossamer::test::threads_test
