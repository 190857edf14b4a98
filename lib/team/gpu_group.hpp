#pragma once

#include <cstdint>
#include <vector>

#include "lib/collectives/dimension.hpp"
#include "lib/collectives/stream_signal.hpp"
#include "lib/device/nccl.hpp"
#include "lib/engine/turns.hpp"

namespace gossamer {

/// Ranks whose GPUs NCCL sums over: those of a dimension that is summed by NCCL. NCCL wants the sums of several tensors
/// in the same order on all ranks, whatever the order in which the tensors' calls come to them: so the group's first
/// rank numbers them.
class GpuGroup {
 public:
  /// `nccl` has the ranks in the order of `dimension`'s digits. The arguments must outlive this object.
  GpuGroup(Engine& engine, const RankDimension& dimension, Nccl& nccl)
      : engine_(engine), dimension_{dimension}, nccl_(nccl) {
    dimension_.front().chunks_per_digit = 1;
  }

  [[nodiscard]] const RankDimension& ranks() const noexcept { return dimension_.front(); }
  [[nodiscard]] const DeviceAllocation& gpu() const noexcept { return nccl_.stream().place(); }

 private:
  friend class GpuSum;

  Engine& engine_;
  std::vector<RankDimension> dimension_;  // only one
  Nccl& nccl_;
  BusyClock clock_;
  std::uint32_t numbered_ = 0;  // sums and all-gathers, by the group's first rank
  Turns turns_;
};

}  // namespace gossamer
