#pragma once

#include <cstdint>

#include "base/function_ref.hpp"
#include "lib/collectives/stream_signal.hpp"
#include "lib/plan/levels/group_sum.hpp"
#include "lib/team/gpu_group.hpp"

namespace gossamer {

/// The sums of one tensor in device memory over a GpuGroup.
class GpuSum final : public GroupSum {
 public:
  /// `group` must outlive this object.
  GpuSum(GpuGroup& group, const Shape& shape);

  Task prepare(Call& /*call*/, const std::byte* /*data*/) override { return {}; }
  Task reduce_scatter(Call& call, const std::byte* data, std::byte* share, bool mean) override;
  Task all_gather(Call& call, const std::byte* share, std::byte* data, bool finite) override;

 private:
  /// What the ranks of the group tell each other before NCCL is called.
  struct Record {
    std::uint32_t number = 0;  ///< from the first rank
    std::uint32_t finite = 1;
  };

  Task take_turn(Call& call, Phase phase, bool finite);
  /// work() calls NCCL. If that fails, so do all ranks.
  void use_turn(FunctionRef<void()> work);
  Task finish(Call& call, std::size_t step);
  [[nodiscard]] Nccl::Values values(const std::byte* data, std::size_t first, std::size_t count) const;
  /// The elements of the whole tensor after every rank's each_.
  [[nodiscard]] const std::byte* rest_of(const std::byte* data) const {
    return data + bytes_of(each_ * records_.size());
  }

  GpuGroup& group_;
  std::size_t each_;  // Every share has so many elements.
  std::size_t rest_;  // The last share has so many more.
  MessageVector<Record> records_;
  DeviceStream stream_;  // NCCL's
  StreamSignal work_;
};

}  // namespace gossamer
