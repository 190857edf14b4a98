#pragma once

#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "tests/failure/board.hpp"
#include "tests/support/child_process.hpp"
#include "tests/support/reserved_port.hpp"

namespace gossamer::failure {

/// Worker processes, one for each rank, that make a communicator by goss_comm_create_env. The destructor kills those
/// that still run.
class Fleet {
 public:
  Fleet(std::string program, int ranks, const Plan& plan)
      : program_(std::move(program)), workers_(static_cast<std::size_t>(ranks)) {
    shared_.board().plan = plan;
  }
  ~Fleet() {
    for (const auto& worker : workers_) {  // all at once, so that none reports the end of another
      if (worker) worker->signal(SIGKILL);
    }
  }
  Fleet(const Fleet&) = delete;
  Fleet& operator=(const Fleet&) = delete;

  /// `before`: words in front of the worker's command line, such as a command that runs it on another host. `extra`:
  /// more variables for its environment.
  void start(int rank, const std::string& address = "127.0.0.1", const std::vector<std::string>& before = {},
             const test::Variables& extra = {}) {
    std::vector<std::string> words = before;
    words.insert(words.end(), {program_, shared_.path()});
    test::Variables variables = test::rank_variables(rank, size(), port_, address);
    variables.insert(variables.end(), extra.begin(), extra.end());
    worker_of(rank).emplace(words, variables);
  }
  void start_all() {
    shared_.board().plan.gather = size();
    for (int rank = 0; rank < size(); ++rank) start(rank);
  }

  void signal(int rank, int number) { worker_of(rank).value().signal(number); }
  /// Returns the time of the kill.
  double kill_rank(int rank) {
    const double at = now();
    worker_of(rank).value().kill();
    return at;
  }
  /// Waits until all ranks but `except` have come to `stage`. False if the deadline passes before.
  bool reach(Stage stage, double deadline_seconds, int except = -1) const {
    const Deadline deadline = Deadline::in(deadline_seconds);
    while (!deadline.expired()) {
      bool all = true;
      for (int rank = 0; rank < size(); ++rank) all = all && (rank == except || report(rank).at() >= stage);
      if (all) return true;
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
    return false;
  }
  /// Waits for the end of a rank's process. Returns its exit code, or minus the signal that killed it, or 1000 if the
  /// deadline passes before.
  int exit_code(int rank, double deadline_seconds) {
    return worker_of(rank).value().wait(Deadline::in(deadline_seconds)).value_or(1000);
  }

  [[nodiscard]] int size() const noexcept { return static_cast<int>(workers_.size()); }
  [[nodiscard]] std::uint16_t port() const noexcept { return port_; }
  [[nodiscard]] Board& board() const noexcept { return shared_.board(); }
  [[nodiscard]] const Report& report(int rank) const { return shared_.board().reports[rank]; }

 private:
  std::optional<test::ChildProcess>& worker_of(int rank) { return workers_[static_cast<std::size_t>(rank)]; }

  std::string program_;
  SharedBoard shared_;
  test::ReservedPort port_;
  std::vector<std::optional<test::ChildProcess>> workers_;
};

}  // namespace gossamer::failure
