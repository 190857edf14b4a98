#pragma once

#include <pthread.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstddef>
#include <cstring>
#include <deque>
#include <exception>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include "base/bytes.hpp"
#include "base/deadline.hpp"
#include "base/error.hpp"
#include "tests/support/child_process.hpp"

namespace gossamer::test {

/// A deadline for run_processes() that only processes that hang exceed.
constexpr double kHangSeconds = 60;

/// How a rank that ran as a process has ended.
struct Outcome {
  bool in_time = false;  ///< ended before the deadline (else it was killed)
  int signal = 0;        ///< that killed the process; 0: none did
  Status status = Status::ok;
  std::string said;  ///< the text that the body returned, or the sentence of the error that it threw
};

/// Shared by the processes of one run: their ids, a barrier and an all-gather through shared memory.
class ForkedRanks {
 public:
  static constexpr int kMostRanks = 16;
  static constexpr std::size_t kMostBytes = 64 * 1024;

  int size = 0;
  pid_t pid[kMostRanks] = {};

  void barrier() { pthread_barrier_wait(&barrier_); }
  std::vector<std::vector<std::byte>> allgather(int rank, Bytes mine) {
    std::memcpy(blobs_[rank], mine.data(), mine.size());
    barrier();
    std::vector<std::vector<std::byte>> all;
    for (int i = 0; i < size; ++i) all.emplace_back(blobs_[i], blobs_[i] + mine.size());
    barrier();
    return all;
  }

 private:
  friend std::vector<Outcome> run_processes(int, double, const std::function<std::string(int, ForkedRanks&)>&);

  struct Said {
    bool whole;
    Status status;
    char text[1024];
  };

  explicit ForkedRanks(int ranks) : size(ranks) {
    pthread_barrierattr_t attributes;
    pthread_barrierattr_init(&attributes);
    pthread_barrierattr_setpshared(&attributes, PTHREAD_PROCESS_SHARED);
    pthread_barrier_init(&barrier_, &attributes, static_cast<unsigned>(ranks));
    pthread_barrierattr_destroy(&attributes);
  }
  void say(int rank, Status status, const std::string& text) {
    said_[rank].status = status;
    std::strncpy(said_[rank].text, text.c_str(), sizeof said_[rank].text - 1);
    said_[rank].whole = true;
  }

  pthread_barrier_t barrier_;
  Said said_[kMostRanks] = {};
  std::byte blobs_[kMostRanks][kMostBytes] = {};
};

/// Runs body(rank, team) in `ranks` forked processes and returns their outcomes. Processes that are not done after
/// `deadline_seconds` are killed. To be called while this process has only one thread.
inline std::vector<Outcome> run_processes(int ranks, double deadline_seconds,
                                          const std::function<std::string(int, ForkedRanks&)>& body) {
  void* memory = mmap(nullptr, sizeof(ForkedRanks), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (memory == MAP_FAILED) fail(Status::memory, "no shared memory for ", ranks, " processes");
  ForkedRanks& team = *new (memory) ForkedRanks(ranks);
  std::deque<ChildProcess> children;
  for (int rank = 0; rank < ranks; ++rank) {
    children.emplace_back([&] {
      team.pid[rank] = getpid();
      try {
        team.say(rank, Status::ok, body(rank, team));
      } catch (const Error& error) {
        team.say(rank, error.status(), error.what());
      } catch (const std::exception& error) {
        team.say(rank, Status::internal, error.what());
      }
    });
    team.pid[rank] = children.back().pid();
  }
  std::vector<Outcome> outcomes(static_cast<std::size_t>(ranks));
  const Deadline deadline = Deadline::in(deadline_seconds);
  for (int left = ranks; left > 0;) {
    const bool over = deadline.expired();
    for (int rank = 0; rank < ranks; ++rank) {
      if (team.pid[rank] <= 0) continue;
      ChildProcess& child = children[static_cast<std::size_t>(rank)];
      if (over) child.kill();
      const std::optional<int> code = child.poll();
      if (!code) continue;
      const ForkedRanks::Said& said = team.said_[rank];
      outcomes[static_cast<std::size_t>(rank)] = {!over, std::max(-*code, 0), said.status,
                                                  said.whole ? said.text : "(said nothing)"};
      team.pid[rank] = 0;
      --left;
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  munmap(memory, sizeof(ForkedRanks));
  return outcomes;
}

}  // namespace gossamer::test
