#include "tools/simulate/meeting.hpp"

#include <algorithm>
#include <bit>
#include <cstdint>

#include "base/error.hpp"

namespace gossamer::simulation {
namespace {

class SimulatedBootstrap final : public Bootstrap {
 public:
  SimulatedBootstrap(Meeting& meeting, Fabric& fabric, int rank) : meeting_(meeting), fabric_(fabric), rank_(rank) {
    carrier = make_carrier(fabric, rank);
  }

  [[nodiscard]] int rank() const noexcept override { return rank_; }
  [[nodiscard]] int size() const noexcept override { return fabric_.cluster.ranks; }
  std::vector<std::byte> allgather(Bytes mine) override {
    const auto others = static_cast<std::uint64_t>(size() - 1);
    const std::uint64_t bytes = others * mine.size();
    Counts& counts = fabric_.station(rank_).counts;
    ++counts.bootstrap_rounds;
    counts.bootstrap_bytes += bytes;
    counts.largest_bootstrap_round = std::max(counts.largest_bootstrap_round, bytes);
    const Link& link = fabric_.cluster.link;
    const double latencies = static_cast<double>(std::bit_width(others)) * link.latency_seconds;
    return meeting_.gather(rank_, mine, latencies + static_cast<double>(bytes) / link.bytes_per_second);
  }

 private:
  Meeting& meeting_;
  Fabric& fabric_;
  int rank_;
};

}  // namespace

std::vector<std::byte> Meeting::gather(int rank, Bytes mine, double seconds) {
  const int ranks = fabric_.cluster.ranks;
  const std::size_t bytes = static_cast<std::size_t>(ranks) * mine.size();
  if (!round_) round_ = std::make_shared<Round>(Round{std::vector<std::byte>(bytes)});
  const std::shared_ptr<Round> round = round_;
  if (round->blobs.size() != bytes) {
    fail(Status::mismatch, "simulated rank ", rank, " brings a blob of ", mine.size(), " bytes, unlike the others");
  }
  std::ranges::copy(mine, round->blobs.data() + static_cast<std::size_t>(rank) * mine.size());
  if (++round->arrived == ranks) {
    round_.reset();
    fabric_.scheduler.at(fabric_.scheduler.seconds() + seconds, [this, round] {
      round->is_over = true;
      wake_all();
    });
  }
  while (!round->is_over) {
    if (first_to_leave_ && round->arrived < ranks)
      fail(Status::peer, "simulated rank ", *first_to_leave_, " has ended");
    fabric_.scheduler.suspend();
  }
  return round->blobs;
}

void Meeting::leave(int rank) {
  if (first_to_leave_) return;
  first_to_leave_ = rank;
  wake_all();
}

void Meeting::wake_all() {
  for (int rank = 0; rank < fabric_.cluster.ranks; ++rank) fabric_.scheduler.wake(rank);
}

std::unique_ptr<Bootstrap> Meeting::make_bootstrap(int rank) {
  return std::make_unique<SimulatedBootstrap>(*this, fabric_, rank);
}

}  // namespace gossamer::simulation
