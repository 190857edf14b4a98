#pragma once

#include <signal.h>
#include <sys/mman.h>

#include <new>
#include <string>
#include <vector>

#include "tests/support/processes.hpp"
#include "tests/transport/transport_world.hpp"

namespace gossamer::test {

/// A SharedBoard in memory that forked processes share.
class SharedMemoryBoard {
 public:
  SharedMemoryBoard() {
    void* const memory =
        ::mmap(nullptr, sizeof(SharedBoard), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    expect(memory != MAP_FAILED, "mmap of the shared board failed");
    board_ = new (memory) SharedBoard;
  }
  ~SharedMemoryBoard() { ::munmap(board_, sizeof(SharedBoard)); }
  SharedMemoryBoard(const SharedMemoryBoard&) = delete;
  SharedMemoryBoard& operator=(const SharedMemoryBoard&) = delete;

  SharedBoard& operator*() noexcept { return *board_; }

 private:
  SharedBoard* board_;
};

namespace detail {

/// Returns "ok" unless the rank has failed.
inline std::string run_rank(int rank, int size, SharedBoard& board, const RankMain& rank_main) {
  World world(rank, size, board);
  try {
    rank_main(world);
    return "ok";
  } catch (const std::exception& error) {
    fail_rank(board, rank, error.what());
    return "failed";
  }
}

/// How a process ended: "" if as expected.
inline std::string verdict(const Outcome& outcome, int expected_signal) {
  if (!outcome.in_time) return "did not end in time";
  if (outcome.signal != 0) return outcome.signal == expected_signal ? "" : sentence("died of signal ", outcome.signal);
  if (expected_signal != 0) return sentence("ended by itself instead of by signal ", expected_signal);
  return outcome.said == "ok" ? "" : outcome.said;
}

}  // namespace detail

/// Runs rank_main on `size` ranks that are processes. Throws std::runtime_error naming every rank that failed.
/// Rank `doomed` (none by default) is expected to die of SIGKILL.
inline void run_processes(int size, const RankMain& rank_main, int doomed = -1) {
  SharedMemoryBoard board;
  const auto outcomes = run_processes(size, 2 * World::kPatienceSeconds, [&](int rank, ForkedRanks&) {
    std::string said = detail::run_rank(rank, size, *board, rank_main);
    std::fflush(nullptr);
    return said;
  });
  std::string failures;
  for (int rank = 0; rank < size; ++rank) {
    const auto index = static_cast<std::size_t>(rank);
    const std::string verdict = detail::verdict(outcomes[index], rank == doomed ? SIGKILL : 0);
    if (!verdict.empty()) {
      failures += sentence("\n  rank ", rank, ' ', verdict, ": ", (*board).failure_texts[index].data());
    }
  }
  if (!failures.empty()) throw std::runtime_error(sentence("of ", size, " processes:", failures));
}

}  // namespace gossamer::test
