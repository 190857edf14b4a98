#pragma once

#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <functional>
#include <optional>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/deadline.hpp"
#include "base/sentence.hpp"

namespace gossamer::test {

using Variables = std::vector<std::pair<const char*, std::string>>;

inline Variables rank_variables(int rank, int size, std::uint16_t port, const std::string& host = "127.0.0.1") {
  return {{"RANK", std::to_string(rank)},
          {"WORLD_SIZE", std::to_string(size)},
          {"MASTER_ADDR", host},
          {"MASTER_PORT", std::to_string(port)}};
}

/// The process of a rank. The destructor kills it if it still runs.
class ChildProcess {
 public:
  /// Runs `body` in a fork. To be called while this process has only one thread.
  explicit ChildProcess(const std::function<void()>& body) {
    std::fflush(nullptr);  // Under the thread sanitizer each child would write the buffers again.
    pid_ = fork();
    if (pid_ < 0) throw std::runtime_error(sentence("cannot fork: ", std::strerror(errno)));
    if (pid_ > 0) return;
    try {
      body();
    } catch (...) {  // The child must not go on with the parent's tests.
      _exit(EXIT_FAILURE);
    }
    _exit(EXIT_SUCCESS);
  }

  /// Runs a program. `variables` add to the environment of this process, or replace what it has.
  ChildProcess(std::vector<std::string> command, const Variables& variables) {
    std::vector<std::string> environment;
    for (const auto& [name, value] : variables) environment.push_back(sentence(name, "=", value));
    for (char** inherited = environ; *inherited != nullptr; ++inherited) {
      const std::string name(*inherited, std::strcspn(*inherited, "="));
      const auto replaces = [&](const auto& variable) { return name == variable.first; };
      if (std::ranges::none_of(variables, replaces)) environment.emplace_back(*inherited);
    }
    const int error = posix_spawn(&pid_, command.front().c_str(), nullptr, nullptr, pointers_to(command).data(),
                                  pointers_to(environment).data());
    if (error != 0) throw std::runtime_error(sentence("cannot start ", command.front(), ": ", std::strerror(error)));
  }

  ~ChildProcess() { kill(); }
  ChildProcess(const ChildProcess&) = delete;
  ChildProcess& operator=(const ChildProcess&) = delete;

  [[nodiscard]] pid_t pid() const noexcept { return pid_; }
  void signal(int number) const noexcept {
    if (!code_) ::kill(pid_, number);
  }

  /// The exit code, or minus the signal that has killed the process. Nothing while the process runs.
  std::optional<int> poll() noexcept { return reap(WNOHANG); }
  /// As poll(), once the process has ended or the deadline has passed.
  std::optional<int> wait(const Deadline& deadline) {
    while (!poll() && !deadline.expired()) std::this_thread::sleep_for(std::chrono::milliseconds(1));
    return code_;
  }
  /// Returns when the process has ended.
  void kill() noexcept {
    signal(SIGKILL);
    reap(0);
  }

 private:
  static std::vector<char*> pointers_to(std::vector<std::string>& words) {
    std::vector<char*> pointers;
    for (std::string& word : words) pointers.push_back(word.data());
    pointers.push_back(nullptr);
    return pointers;
  }

  std::optional<int> reap(int options) noexcept {
    int status = 0;
    if (!code_ && waitpid(pid_, &status, options) == pid_) {
      code_ = WIFSIGNALED(status) ? -WTERMSIG(status) : WEXITSTATUS(status);
    }
    return code_;
  }

  pid_t pid_ = 0;
  std::optional<int> code_;
};

}  // namespace gossamer::test
