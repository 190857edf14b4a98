// The laws of calls between hosts that share a folder and a slow network. Ranks come from the environment, as
// scripts/labs/netlab.sh sets it.
//
//   laws_far FILE [SECONDS]   FILE is empty at first, and the same for all ranks; the checks are repeated for so long
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <thread>

#include "tests/mpi/team.hpp"

namespace gossamer::laws {
namespace {

int number_from(const char* variable) {
  const char* text = std::getenv(variable);
  expect(text != nullptr, variable, " is not set");
  return std::atoi(text);
}

/// Compares results through a file in memory, which takes no time of the network.
class FileTeam final : public ForkedRanks {
 public:
  explicit FileTeam(const char* path) : rank_(number_from("RANK")), size_(number_from("WORLD_SIZE")) {
    const int file = open(path, O_RDWR | O_CLOEXEC);
    const std::size_t bytes = sizeof(Head) + kMostBytes * static_cast<std::size_t>(size_);
    expect(file >= 0 && ftruncate(file, static_cast<off_t>(bytes)) == 0, "cannot open ", path);
    void* memory = mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    close(file);
    expect(memory != MAP_FAILED, "cannot map ", path);
    head_ = static_cast<Head*>(memory);
    slots_ = static_cast<std::byte*>(memory) + sizeof(Head);
  }

  [[nodiscard]] int rank() const noexcept override { return rank_; }
  [[nodiscard]] int size() const noexcept override { return size_; }
  void all_gather(std::span<const std::byte> mine, std::span<std::byte> all) override {
    put(mine);
    for (int rank = 0; rank < size_; ++rank) {
      std::copy_n(slot(rank), mine.size(), all.data() + static_cast<std::size_t>(rank) * mine.size());
    }
    meet();
  }
  void sum(std::span<double> values) override {
    put(std::as_bytes(values));
    std::ranges::fill(values, 0.0);
    for (int rank = 0; rank < size_; ++rank) {
      for (std::size_t i = 0; i < values.size(); ++i) {
        double value = 0;
        std::memcpy(&value, slot(rank) + i * sizeof value, sizeof value);
        values[i] += value;
      }
    }
    meet();
  }
  goss_status connect(const char* config, goss_comm** comm) override { return goss_comm_create_env(config, comm); }

  /// Ends the wait of the other ranks for this one.
  void give_up() noexcept { head_->failed.store(1); }

 private:
  struct Head {
    std::atomic<std::uint64_t> arrivals;
    std::atomic<int> failed;
  };
  static constexpr std::size_t kMostBytes = std::size_t{32} << 20;  // of each rank; pages that nobody writes take none

  std::byte* slot(int rank) { return slots_ + kMostBytes * static_cast<std::size_t>(rank); }
  void put(std::span<const std::byte> mine) {
    expect(mine.size() <= kMostBytes, mine.size(), " bytes are too many to compare");
    std::ranges::copy(mine, slot(rank_));
    meet();
  }
  void meet() {
    head_->arrivals.fetch_add(1);
    const std::uint64_t all = ++meetings_ * static_cast<std::uint64_t>(size_);
    while (head_->arrivals.load() < all) {
      expect(head_->failed.load() == 0, "another rank has failed");
      std::this_thread::sleep_for(std::chrono::microseconds(50));
    }
  }

  int rank_;
  int size_;
  Head* head_ = nullptr;
  std::byte* slots_ = nullptr;
  std::uint64_t meetings_ = 0;
};

}  // namespace
}  // namespace gossamer::laws

int main(int argc, char** argv) {
  if (argc < 2) return std::fprintf(stderr, "usage: laws_far FILE [SECONDS]\n"), 2;
  gossamer::laws::FileTeam team(argv[1]);
  const int code = run_far(team, argc > 2 ? std::atof(argv[2]) : 0);
  if (code != 0) team.give_up();
  return code;
}
