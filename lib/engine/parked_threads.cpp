#include "lib/engine/parked_threads.hpp"

#include <linux/futex.h>
#include <sys/syscall.h>

#include <cstdint>
#include <filesystem>
#include <fstream>

#include "base/start_thread.hpp"
#include "base/text.hpp"

namespace gossamer {
namespace {

/// Whether Gossamer or UCX has started the thread. Such a thread registers no tensor of the program.
bool serves_library(const std::filesystem::path& task) {
  const std::string name = first_line(task / "comm");
  const std::string of_program = first_line("/proc/self/comm");  // The program's threads inherit this name.
  return name != of_program && (name == kThreadName || name == "async");
}

bool is_parked(const std::filesystem::path& task) {
  int call = 0;
  std::uint64_t address = 0;
  std::uint64_t operation = 0;
  std::uint64_t value = 0;
  std::uint64_t deadline = 0;
  if (!(std::ifstream(task / "syscall") >> call >> std::hex >> address >> operation >> value >> deadline)) return false;
  return call == SYS_futex && (operation & FUTEX_PRIVATE_FLAG) != 0 && deadline == 0;
}

std::string context_switches_of(const std::filesystem::path& task) {
  std::ifstream status(task / "status");
  std::string switches;
  for (std::string line; std::getline(status, line);) {
    if (line.find("ctxt_switches") != std::string::npos) switches += line;
  }
  return switches;
}

}  // namespace

std::optional<std::string> snapshot_of_parked_threads(pid_t busy) try {
  std::string snapshot;
  for (const std::filesystem::directory_entry& entry : std::filesystem::directory_iterator("/proc/self/task")) {
    const std::filesystem::path& task = entry.path();
    if (task.filename() == std::to_string(busy) || serves_library(task)) continue;
    if (!is_parked(task)) return std::nullopt;
    snapshot += task.string() + context_switches_of(task);
  }
  return snapshot;
} catch (const std::filesystem::filesystem_error&) {
  return std::nullopt;
}

}  // namespace gossamer
