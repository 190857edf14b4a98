// What a process shows while it waits, and how its program ends the wait.
#include "base/long_wait.hpp"

#include <doctest/doctest.h>
#include <fcntl.h>

#include <cstdlib>
#include <thread>

#include "base/progress_bar.hpp"
#include "tests/support/skip.hpp"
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

TEST_CASE("a progress bar shows on a terminal, and in no file") {
  const WarningsFile file;
  ProgressBar("state", file.file.get()).show(1, 4);
  CHECK(file.text() == "");

  const Fd screen(posix_openpt(O_RDWR | O_NOCTTY));
  if (!screen.valid() || unlockpt(screen.get()) != 0) return test::skip("this machine has no terminals");
  const Fd terminal(open(ptsname(screen.get()), O_WRONLY | O_NOCTTY));
  REQUIRE(terminal.valid());
  ProgressBar("state", terminal.get()).show(1'000'000, 4'000'000);
  const std::string expected = "\rstate [#####...............] 1.0 of 4.0 MB\x1b[K\r\x1b[K";
  REQUIRE(write(terminal.get(), "$", 1) == 1);
  std::string shown;
  for (char letter = 0; read(screen.get(), &letter, 1) == 1 && letter != '$';) shown += letter;
  CHECK(shown == expected);
}

}  // namespace
}  // namespace gossamer::test::long_wait_test
