#pragma once

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <new>
#include <random>
#include <stdexcept>
#include <string>
#include <vector>

#include "base/deadline.hpp"
#include "base/sentence.hpp"
#include "tests/support/stalls.hpp"

/// The memory that the driver of a failure test shares with its workers. It outlives a killed worker, so that the
/// driver knows how far each rank came and what the library told it.
namespace gossamer::failure {

constexpr int kMostRanks = 16;

/// Seconds, on a clock that all processes of a host share.
inline double now() noexcept {
  return Seconds(Clock::now().time_since_epoch()).count();
}

/// How a worker makes its calls.
enum class Style : int { blocking, wait_all, test };

/// What a gossip worker does in each of its calls.
enum class Gossip : int { mix, push_pull, all_reduce_and_mix };

enum class Stage : int {
  starting,
  running,   ///< all its calls so far have succeeded, at least one
  late,      ///< staying away from a call that the other ranks make
  returned,  ///< a call has failed, and the report has its error
  gone       ///< goss_comm_destroy has returned
};

/// What all workers do: they repeat calls until one fails.
struct Plan {
  char config[200] = {};
  char codec[64] = {};
  int gather = 0;            ///< workers that must have started before any makes a communicator, which has a timeout
  std::size_t elements = 0;  ///< of each tensor
  int tensors = 1;           ///< with calls at the same time, unless the calls are blocking
  Style style = Style::blocking;
  int late_rank = -1;           ///< stays away from call `late_call` until `end`
  std::uint64_t late_call = 0;  ///< counted from 0
  int killed = 0;               ///< ranks that goss_comm_failed must list before a worker leaves
  Gossip gossip = Gossip::mix;  ///< what gossip workers do
  std::uint64_t seed = 0;       ///< of the models of gossip workers
};

/// The model with which a gossip worker begins.
inline std::vector<float> first_model(const Plan& plan, int rank) {
  std::mt19937 random(static_cast<unsigned>(plan.seed * 1000 + static_cast<unsigned>(rank)));
  std::vector<float> model(plan.elements);
  for (float& value : model) value = static_cast<float>(random() % 2001) / 1000 - 1;
  return model;
}

constexpr std::size_t kSamples = 16;

/// What one rank reports. The members above `stage` are complete once `stage` is Stage::returned.
struct Report {
  int status = 0;
  char said[1500] = {};    ///< goss_last_error() of the call that failed
  double returned_at = 0;  ///< when that call returned
  int failed[kMostRanks] = {};
  int failed_count = -1;     ///< of goss_comm_failed, as `failed`
  int later_status[3] = {};  ///< of three more calls: all-reduce, barrier, registration
  double later_seconds = 0;  ///< that these three calls took, without stalls
  double gone_at = 0;        ///< when goss_comm_destroy returned
  int around[kMostRanks] = {};
  int around_count = -1;  ///< of goss_comm_neighbours, as `around`
  // Of a gossip worker, at its end:
  double weight = 0;             ///< goss_tensor_weight
  float samples[kSamples] = {};  ///< values at regular distances in its model
  double outside = 0;            ///< how far values of its model lie outside the range of all first models
  char described[3000] = {};     ///< goss_comm_describe
  std::atomic<int> stage{0};
  std::atomic<std::uint64_t> calls{0};
  std::atomic<int> failed_so_far{0};     ///< failed_count while the worker still runs
  std::atomic<std::uint64_t> got{0};     ///< messages pulled
  std::atomic<std::uint64_t> drains{0};  ///< turns in which the worker had no call to make but pulls

  [[nodiscard]] Stage at() const noexcept { return static_cast<Stage>(stage.load()); }
};

struct Board {
  Plan plan;
  std::atomic<int> arrived{0};            ///< workers that have started
  std::atomic<int> end{0};                ///< 1: a late rank makes its call; gossip workers leave
  std::atomic<std::uint64_t> allowed{0};  ///< calls that gossip workers may make; then they only pull, or wait
  Report reports[kMostRanks];
};
static_assert(std::atomic<int>::is_always_lock_free && std::atomic<std::uint64_t>::is_always_lock_free);

/// A board in shared memory. The driver creates it, and workers open it by its path.
class SharedBoard {
 public:
  SharedBoard() {
    char path[] = "/tmp/gossamer-board-XXXXXX";
    map(mkstemp(path), path);
    path_ = path;
    new (board_) Board;
  }
  explicit SharedBoard(const char* path) { map(open(path, O_RDWR | O_CLOEXEC), path); }
  ~SharedBoard() {
    munmap(board_, sizeof(Board));
    if (!path_.empty()) unlink(path_.c_str());
  }
  SharedBoard(const SharedBoard&) = delete;
  SharedBoard& operator=(const SharedBoard&) = delete;

  [[nodiscard]] Board& board() const noexcept { return *static_cast<Board*>(board_); }
  [[nodiscard]] const std::string& path() const noexcept { return path_; }

 private:
  void map(int file, const char* path) {
    if (file < 0) throw std::runtime_error(sentence("cannot open ", path, ": ", std::strerror(errno)));
    if (ftruncate(file, sizeof(Board)) == 0) {
      board_ = mmap(nullptr, sizeof(Board), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    }
    const int error = errno;
    close(file);
    if (board_ == MAP_FAILED) throw std::runtime_error(sentence("cannot map ", path, ": ", std::strerror(error)));
  }

  std::string path_;  // only the driver has it, and removes the file
  void* board_ = MAP_FAILED;
};

inline void copy_text(char* to, std::size_t capacity, const std::string& text) {
  std::snprintf(to, capacity, "%s", text.c_str());
}

}  // namespace gossamer::failure
