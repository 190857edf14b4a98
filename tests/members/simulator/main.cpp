// Plays seeds, each in a child process.
#include <sys/mman.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <cstdio>
#include <system_error>
#include <thread>

#include "base/number.hpp"
#include "tests/members/simulator/run.hpp"

namespace gossamer::faults {
namespace {

struct Options {
  std::uint64_t first;
  std::uint64_t count;
  bool goes_on;  // after a failure
  bool is_verbose;
};

/// What a child tells its parent.
struct Summary {
  Run::Outcome outcome;
  std::uint64_t faults;
  std::uint64_t digest;
};

struct Playing {
  const Run* run;
  std::uint64_t seed;
  bool is_verbose;
} playing;

[[noreturn]] void report(const char* what) {
  std::printf("\nSeed %ju: %s\n%s\n", std::uintmax_t{playing.seed}, what, playing.run->plan().describe().c_str());
  playing.run->story().print(playing.is_verbose);
  std::fflush(stdout);
  _exit(1);
}

[[noreturn]] void play(std::uint64_t seed, bool is_verbose, Summary& summary) {
  constexpr itimerval kLongestRun{{}, {.tv_sec = 60, .tv_usec = 0}};  // of the processor's time
  Run run(seed);
  playing = {&run, seed, is_verbose};
  // NOLINTBEGIN(bugprone-signal-handler): the process is lost anyway
  std::signal(SIGABRT, [](int) { report("the library has aborted"); });
  std::signal(SIGPROF, [](int) { report("a thread never waits"); });
  // NOLINTEND(bugprone-signal-handler)
  setitimer(ITIMER_PROF, &kLongestRun, nullptr);
  try {
    const Run::Outcome outcome = run.play();
    summary = {outcome, run.faults(), run.story().digest()};
  } catch (const BrokenPromise& broken) {
    report(broken.what());
  }
  if (is_verbose) {
    std::puts(run.plan().describe().c_str());
    run.story().print(true);
  }
  std::fflush(stdout);
  _exit(0);
}

class Explorer {
 public:
  explicit Explorer(const Options& options, const char* command) : options_(options), command_(command) {}

  /// Returns whether all seeds have passed.
  bool explore() {
    for (std::uint64_t i = 0; i < options_.count && (failures_ == 0 || options_.goes_on); ++i) {
      if (children_.size() == cores_) await_child();
      start(options_.first + i);
      if (i % kSeedsPerLine == kSeedsPerLine - 1 && i + 1 < options_.count) print_totals();
    }
    while (!children_.empty()) await_child();
    print_totals();
    return failures_ == 0;
  }

 private:
  static constexpr std::uint64_t kSeedsPerLine = 10'000;
  static constexpr std::uint64_t kSeedsPerReplay = 100;

  struct Child {
    std::uint64_t seed;
    Summary* summary;
    std::optional<std::uint64_t> digest;  // of the same seed's first run
  };

  void start(std::uint64_t seed, std::optional<std::uint64_t> digest = std::nullopt) {
    void* const shared = mmap(nullptr, sizeof(Summary), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    std::fflush(stdout);
    const pid_t child = shared == MAP_FAILED ? -1 : fork();
    if (child < 0) throw std::system_error(errno, std::generic_category(), "cannot start a child");
    if (child == 0) play(seed, options_.is_verbose, *static_cast<Summary*>(shared));
    children_[child] = {seed, static_cast<Summary*>(shared), digest};
  }

  void await_child() {
    int status = 0;
    const Child child = children_.extract(wait(&status)).mapped();
    const Summary summary = *child.summary;
    munmap(child.summary, sizeof summary);
    if (status != 0) return fail(child.seed, WIFSIGNALED(status) ? "has crashed" : "has failed");
    if (child.digest) {
      if (child.digest != summary.digest) fail(child.seed, "has gone another way the second time");
      return;
    }
    ++outcomes_.at(static_cast<std::size_t>(summary.outcome));
    faults_ += summary.faults;
    if (child.seed % kSeedsPerReplay != 0 || options_.is_verbose) return;
    start(child.seed, summary.digest);
    await_child();
  }

  void fail(std::uint64_t seed, const char* how) {
    ++failures_;
    std::printf("Seed %ju %s. Replay: %s %ju --verbose\n", std::uintmax_t{seed}, how, command_, std::uintmax_t{seed});
  }

  void print_totals() const {
    const auto [recovered, too_few, unfounded] = outcomes_;
    std::printf(
        "%ju seeds with %ju faults: %ju groups recovered, %ju had too few members left, %ju were not founded; "
        "%ju seeds failed\n",
        recovered + too_few + unfounded + failures_, faults_, recovered, too_few, unfounded, failures_);
  }

  const Options options_;
  const std::size_t cores_ = std::max(std::thread::hardware_concurrency(), 1U);
  const char* command_;
  std::map<pid_t, Child> children_;
  std::array<std::uintmax_t, 3> outcomes_{};
  std::uintmax_t faults_ = 0;
  std::uintmax_t failures_ = 0;
};

}  // namespace
}  // namespace gossamer::faults

int main(int argc, char** argv) {
  using gossamer::parse_number;
  std::vector<std::string_view> words(argv + 1, argv + argc);
  const bool is_verbose = std::erase(words, "--verbose") > 0;
  const bool goes_on = std::erase(words, "--all") > 0;
  const auto first = words.empty() || words.size() > 2 ? std::nullopt : parse_number<std::uint64_t>(words[0]);
  const auto count = words.size() == 2 ? parse_number<std::uint64_t>(words[1]) : 1;
  if (!first || !count) {
    std::printf("%s FIRST [COUNT] [--all] [--verbose]\n", argv[0]);
    std::puts(
        "Runs groups through the simulated faults of COUNT seeds [1], and checks the promises of the manual.\n"
        "  --all      goes on after a failure\n"
        "  --verbose  prints each step, and all lines of the library");
    return 2;
  }
  clearenv();
  return gossamer::faults::Explorer({*first, *count, goes_on, is_verbose}, argv[0]).explore() ? 0 : 1;
}
