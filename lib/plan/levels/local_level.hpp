#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "lib/device/host_view.hpp"
#include "lib/plan/levels/group_sum.hpp"
#include "lib/plan/levels/network_level.hpp"

namespace gossamer {

/// The level above the network. The ranks of a host sum exactly, in shared memory or by NCCL, and each rank gets a
/// *share* of the sum. The network level then sums each share over the hosts.
class LocalLevel {
 public:
  /// `board` is null if the team sums by NCCL. `call` must outlive this object.
  LocalLevel(const Team& team, Call& call, std::shared_ptr<HostBoard> board, const Shares& shares);
  /// To be called once, with the level below. Allocates the memory for the share.
  void stack_on(NetworkLevel& network);

  /// The ranks that have the same share on the other hosts.
  [[nodiscard]] SumRanks ranks_below() const noexcept { return {team_, between_}; }
  [[nodiscard]] const Shape& share_shape() const noexcept { return sum_->share(); }
  [[nodiscard]] ElementRange share() const noexcept { return {sum_->offset(), sum_->share().count()}; }
  /// The device on which NCCL sums; null if the level sums in shared memory.
  [[nodiscard]] const DeviceAllocation* gpu() const noexcept { return team_.gpus ? &team_.gpus->gpu() : nullptr; }
  /// All ranks compare their calls by this exchange, before the level moves any data.
  [[nodiscard]] HeaderExchange& headers() noexcept { return headers_; }

  // An all-reduce calls the next functions in this order, with the comparison of headers after prepare().

  Task prepare(const std::byte* data) { return sum_->prepare(call_, data); }
  /// The level divides by its ranks only for the mean of an exact sum.
  Task reduce_scatter(std::byte* data, Op op);
  /// Gives the request the share, in memory that the network level can work on. If there is no such memory, the request
  /// gets zeros and a refusal.
  void open_share(SumRequest& share);
  void close_share();
  /// If `finite` is false on some rank, all ranks of the host throw `numeric`.
  Task all_gather(std::byte* data, bool finite) { return sum_->all_gather(call_, values_, data, finite); }

  // NCCL cannot sum data in host memory.

  /// Whether such data are copied to the GPU, since a codec waits for them on the network level.
  [[nodiscard]] bool uploads() const noexcept { return gpu() != nullptr && !network_->exact(); }
  /// Allocates the copy, if it is the first.
  void reserve_upload();
  /// Returns the copy.
  std::byte* upload(const std::byte* data);
  void download(std::byte* data);
  /// This all-reduce of such data goes past both levels, and is uncompressed.
  Task sum_host_data(std::byte* data, CallHeader header, TensorState& state);

  [[nodiscard]] std::string describe() const;
  [[nodiscard]] std::size_t memory_bytes() const noexcept;
  [[nodiscard]] CoroutineHome& home() noexcept { return call_; }

 private:
  const Team& team_;
  Call& call_;
  std::shared_ptr<HostBoard> board_;
  std::vector<RankDimension> between_;
  std::unique_ptr<GroupSum> sum_;
  std::unique_ptr<Summation> host_data_sum_;  // It exists only under NCCL.
  HeaderExchange headers_;
  NetworkLevel* network_ = nullptr;
  std::size_t bytes_;  // of the whole tensor
  std::optional<DeviceBuffer> uploaded_;
  std::optional<DeviceBuffer> on_gpu_;  // The share lies here under NCCL.
  std::vector<std::byte> on_host_;  // Otherwise a lossy codec's share lies here, since a refused call changes no data.
  HostView view_;                   // This is a copy of on_gpu_, for codecs that do not work on the device.
  std::byte* values_ = nullptr;     // This is the share of the call under way.
};

}  // namespace gossamer
