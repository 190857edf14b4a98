// A log line, a report and a trace change no job's fate.
#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include "tests/support/members.hpp"
#include "tests/support/team_world.hpp"
#include "tests/support/warnings.hpp"

namespace gossamer::test::diagnostics_process_test {
namespace {

using namespace members;
namespace fs = std::filesystem;
using Action = std::function<void()>;

struct Folder {
  Folder() { fs::create_directory(path); }
  ~Folder() { fs::remove_all(path); }
  const fs::path path = fs::temp_directory_path() / sentence("gossamer_diagnostics_", random_token());
};

bool has(const std::string& text, std::string_view words) {
  return text.find(words) != std::string::npos;
}

void check_success(const Outcome& outcome) {
  CHECK_MESSAGE((outcome.in_time && outcome.signal == 0 && outcome.status == Status::ok && outcome.said.empty()),
                "signal ", outcome.signal, ": ", outcome.said);
}

void make_steps(goss_comm* comm, goss_tensor* tensor, int steps) {
  for (int step = 0; step < steps; ++step) {
    float value = 1;
    begin(comm);
    ok(goss_allreduce(tensor, &value, GOSS_SUM), "goss_allreduce");
    ok(goss_step_end(comm), "goss_step_end");
  }
}

/// The last of three members dies, of which the others write a line. `prepare` runs before the communicator is made,
/// and `meanwhile` before the death.
void survive_a_death(const std::string& keys, const Action& prepare, const Action& meanwhile) {
  const std::string config = shrinking(keys);
  const auto outcomes = run_processes(3, kHangSeconds, [&](int rank, ForkedRanks& team) {
    std::signal(SIGPIPE, SIG_DFL);
    prepare();
    {
      const CommHandle comm = meet(team, rank, config);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {1}, "");
      make_steps(comm.get(), tensor.get(), 2);
      meanwhile();
      team.barrier();
      if (rank == 2) _exit(0);
      make_steps(comm.get(), tensor.get(), 2);
      for (int fd = 0; fd <= STDERR_FILENO; ++fd) {
        const std::string target = fs::read_symlink(sentence("/proc/self/fd/", fd)).string();
        expect(getenv("ALL_CLOSED") == nullptr || (target == "/dev/null" && write(fd, "", 1) < 0), fd, " is ", target);
      }
    }
    sigset_t mask;
    pthread_sigmask(SIG_BLOCK, nullptr, &mask);
    expect(std::signal(SIGPIPE, SIG_DFL) == SIG_DFL && sigismember(&mask, SIGPIPE) == 0, "SIGPIPE has changed");
    return "";
  });
  check_success(outcomes[0]);
  check_success(outcomes[1]);
}

void pipe_without_reader_at(int fd) {
  std::array<int, 2> ends{};
  expect(pipe(ends.data()) == 0 && dup2(ends[1], fd) == fd && close(ends[0]) == 0, "no pipe");
}

void close_standard_descriptors() {
  for (int fd = 0; fd <= STDERR_FILENO; ++fd) close(fd);
  setenv("ALL_CLOSED", "", 1);
}

/// Makes some calls on one rank, in a process whose working directory is `folder`. Returns stdout and stderr.
std::pair<std::string, std::string> output_of(const std::string& config, const Folder& folder,
                                              const Action& prepare = {}, const Action& once_created = {}) {
  const WarningsFile out;
  const WarningsFile errors;
  const auto outcomes = run_processes(1, kHangSeconds, [&](int rank, ForkedRanks& team) {
    dup2(out.file.get(), STDOUT_FILENO);
    dup2(errors.file.get(), STDERR_FILENO);
    fs::current_path(folder.path);
    setenv("HOME", folder.path.c_str(), 1);
    if (prepare) prepare();
    const CommHandle comm = meet(team, rank, config);
    expect(write(STDERR_FILENO, "|", 1) == 1, "no stderr");  // The creation has ended here.
    if (once_created) once_created();
    const TensorHandle tensor = make_tensor(comm.get(), "w", {1}, "");
    float value = 1;
    for (int call = 0; call < 50; ++call) ok(goss_allreduce(tensor.get(), &value, GOSS_SUM), "sum");
    return "";
  });
  check_success(outcomes.front());
  return {out.text(), errors.text()};
}

}  // namespace

TEST_CASE("members under report= have left before they wait for figures, so the last one goes on if they are killed") {
  const std::string config = shrinking("report=stderr log=error timeout=20");
  const CapturedStderr captured;
  const auto outcomes = run_processes(3, kHangSeconds, [&](int rank, ForkedRanks& team) {
    const CommHandle comm = meet(team, rank, config);
    const TensorHandle tensor = make_tensor(comm.get(), "w", {1}, "");
    make_steps(comm.get(), tensor.get(), 2);
    const std::array others{team.pid[1], team.pid[2]};
    team.barrier();
    if (rank != 0) {
      alarm(2);
      return "";
    }
    for (const pid_t other : others) {
      while (kill(other, 0) == 0) std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    make_steps(comm.get(), tensor.get(), 2);
    return "";
  });
  check_success(outcomes[0]);
}

TEST_CASE("members that end together give one report of all, and a leaving member is no mismatch for the others") {
  for (const bool others_go_on : {false, true}) {
    const std::string config = shrinking("report=stderr log=error timeout=6");
    const CapturedStderr captured;
    const auto outcomes = run_processes(3, kHangSeconds, [&](int rank, ForkedRanks& team) {
      const CommHandle comm = meet(team, rank, config);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {1}, "");
      make_steps(comm.get(), tensor.get(), 2);
      if (rank == 2 || !others_go_on) return "";
      int value = 0;
      expect(goss_comm_broadcast(comm.get(), &value, sizeof value, 0) == GOSS_ERR_PEER, goss_last_error());
      make_steps(comm.get(), tensor.get(), 2);
      return "";
    });
    for (const Outcome& outcome : outcomes) check_success(outcome);
    CHECK(has(captured.text(), others_go_on ? "report: 2 ranks" : "report: 3 ranks"));
    CHECK_FALSE(has(captured.text(), "alone"));
  }
}

TEST_CASE("a rank that gives up waiting for figures does not end the communicator of a rank that still pulls") {
  for (const char* config : {"timeout=2", "timeout=2 report=stderr"}) {
    INFO(std::string(config));
    const CapturedStderr captured;
    const auto outcomes = run_processes(2, kHangSeconds, [&](int rank, ForkedRanks& team) {
      CommHandle comm = meet(team, rank, config);
      TensorHandle tensor = make_tensor(comm.get(), "w", {1}, "");
      if (rank == 0) {
        tensor.reset();
        comm.reset();
      }
      team.barrier();
      if (rank == 0) return "";
      int failed = -1;
      int count = 0;
      ok(goss_comm_failed(comm.get(), &failed, 1, &count), "goss_comm_failed");
      expect(count == 0, "rank ", failed, " counts as failed");
      float value = 1;
      ok(goss_pull(tensor.get(), &value, nullptr), "goss_pull");
      return "";
    });
    for (const Outcome& outcome : outcomes) check_success(outcome);
  }
}

TEST_CASE("log lines and the report kill no member whose reader has gone") {
  survive_a_death(
      "report=stderr", [] { pipe_without_reader_at(STDERR_FILENO); }, [] {});
  survive_a_death(
      "report=stdout log=error", [] { pipe_without_reader_at(STDOUT_FILENO); }, [] {});
}

TEST_CASE("nothing takes the place of a standard descriptor that is closed before or after the creation") {
  survive_a_death("report=stderr", close_standard_descriptors, [] {});
  survive_a_death(
      "report=stderr log=error", [] {}, close_standard_descriptors);
}

TEST_CASE("members go on if the trace of their next view cannot be made") {
  const Folder folder;
  const CapturedStderr captured;
  const auto remove_folder = [&] {
    std::error_code ignored;
    fs::rename(folder.path / "traces", folder.path / "gone", ignored);
  };
  fs::create_directory(folder.path / "traces");
  survive_a_death(
      "trace=" + (folder.path / "traces/run").string(), [] {}, remove_folder);
  CHECK(has(captured.text(), "goes on without a trace"));
}

TEST_CASE("a trace that its file cannot take ends with one warning, after a whole call") {
  const Folder folder;
  const auto limit_files = [] {
    const rlimit limit{2000, 2000};
    setrlimit(RLIMIT_FSIZE, &limit);
  };
  const std::string errors = output_of("trace=run", folder, limit_files).second;
  CHECK(has(errors, "trace=: cannot write run.0.json: File too large"));
  CHECK(std::ranges::count(errors, '\n') == 1);
  std::string trace;
  std::getline(std::ifstream(folder.path / "run.0.json"), trace, ']');
  CHECK(nlohmann::json::parse(trace + "]").size() > 1);
}

TEST_CASE("a trace in a pipe whose reader has gone kills no process") {
  const Folder folder;
  Fd reader;
  const auto make_pipe = [&] {
    std::signal(SIGPIPE, SIG_DFL);
    mkfifo("run.0.json", 0600);
    reader = Fd(open("run.0.json", O_RDONLY | O_NONBLOCK));
  };
  CHECK(has(output_of("trace=run", folder, make_pipe, [&] { reader.reset(); }).second, "Broken pipe"));
}

TEST_CASE("words in report= mean what they say") {
  const Folder folder;
  const auto output = [&](const char* word) {
    return output_of("", folder, [&] { setenv("GOSSAMER_REPORT", word, 1); });
  };
  for (const char* word : {"False", "OFF", "None", "off\r"}) CHECK(output(word).second == "|");
  for (const char* word : {"True", "STDERR", "stderr\r"}) CHECK(output(word).second.starts_with("|Gossamer's report"));
  for (const char* word : {"stdout", "-", "/dev/stdout"}) CHECK(output(word).first.starts_with("Gossamer's report"));
  CHECK(output("json").second.starts_with("|{"));
  CHECK(fs::is_empty(folder.path));
  CHECK(output("~/r.JSON").second == "|");
  CHECK(nlohmann::json::parse(std::ifstream(folder.path / "r.JSON"))["steps"] == 50);
}

TEST_CASE("a bad path in report= is named at the start, and a pipe without a reader does not block the end") {
  const Folder folder;
  const auto at_start = [&](const char* config) {
    const std::string errors = output_of(config, folder).second;
    return errors.substr(0, errors.find('|'));
  };
  CHECK(has(at_start("report=missing/r.json"), "cannot write missing/r.json: No such file"));
  CHECK(has(at_start("report=."), "Is a directory"));
  CHECK(has(at_start("report=stder"), "did you mean 'stderr'"));
  CHECK(has(output_of("report=pipe", folder, [] { mkfifo("pipe", 0600); }).second, "Gossamer's report"));
}

TEST_CASE("the totals are those of the oldest members, and the recent stretch begins with the present members") {
  const std::string config = shrinking("log=error");
  constexpr int kStepsBefore = 100;
  constexpr int kStepsTogether = 6;
  const auto outcomes = run_processes(2, kHangSeconds, [&](int rank, ForkedRanks& team) {
    ThreadGroup alone(1);
    if (rank == 1) team.barrier();
    const CommHandle comm = rank == 0 ? make_comm(alone, 0, config) : join(config);
    const TensorHandle tensor = make_tensor(comm.get(), "w", {1}, "");
    int together = 0;
    ok(goss_comm_keep(comm.get(), "together", &together, sizeof together), "goss_comm_keep");
    int steps = 0;
    for (; together < kStepsTogether; together += goss_comm_rank(comm.get()) >= 0 && goss_comm_size(comm.get()) == 2) {
      make_steps(comm.get(), tensor.get(), 1);
      if (++steps == kStepsBefore && rank == 0) team.barrier();
      if (steps >= kStepsBefore) std::this_thread::sleep_for(std::chrono::milliseconds(5));
    }
    std::array<char, GOSS_REPORT_BYTES> text{};
    ok(goss_comm_report(comm.get(), GOSS_JSON, text.data(), text.size()), "goss_comm_report");
    const auto report = nlohmann::json::parse(text.data());
    expect(rank == 1 || report["steps"] >= steps, steps, " steps: ", text.data());
    expect(report["recent"]["steps"] > 0 && report["recent"]["steps"] <= kStepsTogether, text.data());
    return "";
  });
  for (const Outcome& outcome : outcomes) check_success(outcome);
}

}  // namespace gossamer::test::diagnostics_process_test
