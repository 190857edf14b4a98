#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <vector>

#include "lib/bootstrap/bootstrap.hpp"
#include "tools/simulate/carrier.hpp"

namespace gossamer::simulation {

/// Where all ranks meet without messages. The blobs of a round exist once while the ranks wait.
class Meeting {
 public:
  /// `fabric` must outlive the meeting.
  explicit Meeting(Fabric& fabric) : fabric_(fabric) {}

  /// Returns the blobs of all ranks in their order, `seconds` after the last rank has come. Throws `peer` if a rank has
  /// left, and `mismatch` if the blobs differ in size.
  std::vector<std::byte> gather(int rank, Bytes mine, double seconds);
  /// Says that the rank's program has ended.
  void leave(int rank);

  /// The bootstrap of a rank, with the rank's carrier. A round takes as long as a good all-gather: ⌈log₂ n⌉ latencies,
  /// and the time in which a link carries the other ranks' blobs. The meeting must outlive the bootstrap.
  std::unique_ptr<Bootstrap> make_bootstrap(int rank);

 private:
  struct Round {
    std::vector<std::byte> blobs;
    int arrived = 0;
    bool is_over = false;
  };

  void wake_all();

  Fabric& fabric_;
  std::shared_ptr<Round> round_;  // Null until a rank comes.
  std::optional<int> first_to_leave_;
};

}  // namespace gossamer::simulation
