#pragma once

#include <arpa/inet.h>
#include <signal.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <random>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "tests/failure/board.hpp"

namespace gossamer::failure {

/// A listening socket on a loopback port below those that the kernel gives to outgoing connections, so that none of
/// these takes the port between release() and its use. The numbers count up, so jobs that start together get
/// different ports.
class LoopbackPort {
 public:
  LoopbackPort() {
    static auto next = std::minstd_rand(static_cast<unsigned>(getpid()))();
    for (int attempt = 0; attempt < 1000; ++attempt) {
      port_ = 20000 + static_cast<int>(next++ % 12000);
      socket_ = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
      sockaddr_in address{};
      address.sin_family = AF_INET;
      address.sin_port = htons(static_cast<std::uint16_t>(port_));
      address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
      if (bind(socket_, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0 && listen(socket_, 8) == 0) {
        return;
      }
      close(socket_);
    }
    throw std::runtime_error(sentence("no free loopback port from 20000 to 31999"));
  }
  ~LoopbackPort() { release(); }
  LoopbackPort(const LoopbackPort&) = delete;
  LoopbackPort& operator=(const LoopbackPort&) = delete;

  /// Closes the socket and returns the number of the port.
  int release() noexcept {
    if (socket_ >= 0) close(socket_);
    socket_ = -1;
    return port_;
  }
  [[nodiscard]] int number() const noexcept { return port_; }

 private:
  int socket_ = -1;
  int port_ = 0;
};

/// Worker processes, one for each rank, that make a communicator by goss_comm_create_env. The destructor kills those
/// that still run.
class Fleet {
 public:
  Fleet(std::string program, int ranks, const Plan& plan)
      : program_(std::move(program)), pids_(static_cast<std::size_t>(ranks), 0) {
    shared_.board().plan = plan;
  }
  ~Fleet() {
    for (const pid_t pid : pids_) {
      if (pid > 0) kill(pid, SIGKILL);
    }
    for (const pid_t pid : pids_) {
      if (pid > 0) waitpid(pid, nullptr, 0);
    }
  }
  Fleet(const Fleet&) = delete;
  Fleet& operator=(const Fleet&) = delete;

  /// `before`: words in front of the worker's command line, such as a command that runs it on another host. `extra`:
  /// more variables for its environment.
  void start(int rank, const std::string& address, int port, const std::vector<std::string>& before = {},
             const std::vector<std::string>& extra = {}) {
    std::vector<std::string> words = before;
    words.insert(words.end(), {program_, shared_.path()});
    std::vector<std::string> variables = {"RANK=" + std::to_string(rank), "WORLD_SIZE=" + std::to_string(pids_.size()),
                                          "MASTER_ADDR=" + address, "MASTER_PORT=" + std::to_string(port)};
    variables.insert(variables.end(), extra.begin(), extra.end());
    const std::size_t ours = variables.size();
    for (char** variable = environ; *variable != nullptr; ++variable) {
      const std::string name(*variable, std::strcspn(*variable, "=") + 1);
      const auto set_by_us = [&](const std::string& other) { return other.starts_with(name); };
      if (std::none_of(variables.begin(), variables.begin() + static_cast<std::ptrdiff_t>(ours), set_by_us)) {
        variables.emplace_back(*variable);
      }
    }
    const int error = posix_spawn(&pid_of(rank), words.front().c_str(), nullptr, nullptr, pointers_to(words).data(),
                                  pointers_to(variables).data());
    if (error != 0) throw std::runtime_error(sentence("cannot start ", words.front(), ": ", std::strerror(error)));
  }
  void start_all() {
    shared_.board().plan.gather = size();
    const int port = LoopbackPort().release();
    for (int rank = 0; rank < size(); ++rank) start(rank, "127.0.0.1", port);
  }

  void signal(int rank, int number) { kill(pid_of(rank), number); }
  /// Returns the time of the kill.
  double kill_rank(int rank) {
    const double at = now();
    signal(rank, SIGKILL);
    waitpid(pid_of(rank), nullptr, 0);
    pid_of(rank) = 0;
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
    const Deadline deadline = Deadline::in(deadline_seconds);
    while (!deadline.expired()) {
      int status = 0;
      if (waitpid(pid_of(rank), &status, WNOHANG) == pid_of(rank)) {
        pid_of(rank) = 0;
        return WIFSIGNALED(status) ? -WTERMSIG(status) : WEXITSTATUS(status);
      }
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
    return 1000;
  }

  [[nodiscard]] int size() const noexcept { return static_cast<int>(pids_.size()); }
  [[nodiscard]] Board& board() const noexcept { return shared_.board(); }
  [[nodiscard]] const Report& report(int rank) const { return shared_.board().reports[rank]; }

 private:
  static std::vector<char*> pointers_to(std::vector<std::string>& words) {
    std::vector<char*> pointers;
    for (std::string& word : words) pointers.push_back(word.data());
    pointers.push_back(nullptr);
    return pointers;
  }
  pid_t& pid_of(int rank) { return pids_[static_cast<std::size_t>(rank)]; }

  std::string program_;
  SharedBoard shared_;
  std::vector<pid_t> pids_;
};

}  // namespace gossamer::failure
