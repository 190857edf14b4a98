// What a process shows while it waits, and how its program ends the wait.
#include "base/long_wait.hpp"

#include <doctest/doctest.h>

#include <thread>

#include "tests/support/warnings.hpp"

namespace gossamer::test::long_wait_test {
namespace {

Clock::time_point at(int seconds) {
  return Clock::time_point(std::chrono::seconds(seconds));
}

std::string rank_3() {
  return "rank 3";
}

TEST_CASE("a wait speaks after ten seconds, and then once a minute") {
  const WarningsFile file;
  LongWait wait(Log(0, LogLevel::warn, file.file.get()), 600);
  wait.begin(at(0));
  for (int second = 0; second < 130; ++second) wait.remind([] { return rank_3(); }, at(second));
  CHECK(file.text() ==
        "gossamer[0] warn: has waited 10 s (timeout=600) for rank 3\n"
        "gossamer[0] warn: has waited 70 s (timeout=600) for rank 3\n");
}

TEST_CASE("short waits are silent, and many long waits write one line in a minute") {
  for (const auto& [length, lines] : {std::pair(10, 0), std::pair(15, 10)}) {
    const WarningsFile file;
    LongWait wait(Log(0, LogLevel::warn, file.file.get()), 600);
    for (int second = 0; second < 600; ++second) {
      if (second % length == 0) wait.begin(at(second));
      wait.remind([] { return rank_3(); }, at(second));
    }
    CHECK(std::ranges::count(file.text(), '\n') == lines);
  }
}

TEST_CASE("an interruption concerns one thread, and lasts until the question is set again") {
  static int questions = 0;
  questions = 0;
  set_interruption([] { return ++questions == 1 ? 1 : 0; });
  bool is_other_interrupted = true;
  std::jthread([&] { is_other_interrupted = is_interrupted(); }).join();
  CHECK_FALSE(is_other_interrupted);
  CHECK(is_interrupted());
  CHECK_THROWS_AS(expect_no_interruption(), Error);
  CHECK(questions == 1);
  set_interruption(nullptr);
  CHECK_FALSE(is_interrupted());
}

}  // namespace
}  // namespace gossamer::test::long_wait_test
