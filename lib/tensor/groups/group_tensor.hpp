#pragma once

#include "lib/device/host_view.hpp"
#include "lib/plan/levels/group_sum.hpp"
#include "lib/tensor/tensor.hpp"

namespace gossamer {

/// The world of the ranks with which this one exchanges its share. `between`: their dimensions, which must outlive it.
World between_groups(const World& world, const std::vector<RankDimension>& between);

/// A tensor that the ranks of a group sum together: each then all-reduces its *share* of the sum with the ranks of the
/// same place in the other groups, and the group's ranks hand each other the results. The share is a tensor of its own,
/// with the codec and all state.
class GroupTensor final : public Tensor {
 public:
  /// How the ranks of a group sum.
  struct Inside {
    std::unique_ptr<GroupSum> sum;
    std::vector<RankDimension> between{};   ///< with the ranks of the same place in the other groups
    const DeviceAllocation* gpu = nullptr;  ///< on which the data are; null: in host memory
  };
  /// `codec`: the spec for the shares. Where groups sum on GPUs, data in host memory are summed by messages,
  /// uncompressed.
  GroupTensor(const World& world, const TensorIdentity& identity, const Shape& shape, const std::string& codec,
              Inside inside);
  /// The codec for the shares, the same on all ranks: `codec`, or "identity" if it does not take the shape of each.
  static std::string codec_of_shares(const std::string& codec, const Shape& shape, std::size_t shares);
  /// The name of the share's tensor.
  static std::string share_of(const std::string& name) { return name + ", summed over a group"; }

  /// All that a call needs is there since the registration.
  bool prepare_device(const DeviceAllocation& /*place*/) override { return gpu_.has_value(); }
  bool take_from_device(const std::byte* data, const DeviceAllocation& place) override;
  void set_urgency(const Urgency& urgency) noexcept override {
    Tensor::set_urgency(urgency);
    share_.set_urgency(urgency);
  }
  void prepare_gossip() override;
  [[nodiscard]] bool exact() const noexcept override { return share_.exact(); }
  void take_second_moments(std::span<const float> moments) override;
  void copy_residual(std::span<float> out) override;
  [[nodiscard]] double residual_norm() override { return share_.residual_norm(); }
  [[nodiscard]] std::string describe() const override;
  [[nodiscard]] std::size_t memory_bytes() const noexcept override;
  [[nodiscard]] Saved saved() override;

 private:
  Task sum_ranks(std::byte* data, Op op) override;
  Task reduce_by_groups(std::byte* data, Op op);
  Task reduce_share(std::byte* values, Op op);
  void prepare_to_carry(CarriedResidual& carried) override;
  [[nodiscard]] std::byte* share_values(std::byte* data) noexcept;

  std::unique_ptr<GroupSum> sum_;
  std::vector<RankDimension> between_;
  Tensor share_;
  std::optional<DeviceAllocation> gpu_;
  std::optional<DeviceBuffer> on_gpu_;  // the share's values
  std::vector<std::byte> on_host_;      // the same; empty if they stay in the caller's array
  HostView view_;                       // of on_gpu_, for codecs that do not work on the device
  bool takes_device_data_ = false;      // in the next all-reduce
};

}  // namespace gossamer
