#pragma once

#include <memory>
#include <vector>

#include "lib/host/direct_reads.hpp"
#include "lib/plan/levels/memory_sum.hpp"
#include "lib/plan/sharded/shard_arrays.hpp"
#include "lib/state/shards.hpp"
#include "lib/team/proxies.hpp"

namespace gossamer {

/// The upper level of a sharded tensor's plan. Shared memory joins the ranks of a host with the host's proxies,
/// exactly. That takes several *rounds*: in round k each rank stands for number k of its Proxies::owners().
class ProxyLevel {
 public:
  /// All arguments must outlive this object.
  ProxyLevel(Call& call, const std::shared_ptr<HostBoard>& board, const Shards& shards, const Proxies& proxies);

  /// To be called before the ranks compare the headers of a reduce-scatter.
  Task prepare(const ShardArrays& arrays);
  /// Sums the host's data, times `scale`. Sets `sums` to where each owner's sum lies; this rank's own lies in the
  /// shard. Clears `finite` if this rank's own sum has NaN or Inf.
  Task reduce_scatter(ShardArrays arrays, double scale, std::span<std::byte*> sums, bool& finite);
  /// Fills the data of all ranks of the host. `shards` says where this rank has each owner's shard.
  Task all_gather(ShardArrays arrays, std::span<std::byte* const> shards);

  [[nodiscard]] std::size_t memory_bytes() const noexcept { return sums_.bytes().size(); }
  [[nodiscard]] CoroutineHome& home() noexcept { return call_; }

 private:
  /// The first rank of a host has the most owners.
  [[nodiscard]] std::size_t rounds() const noexcept { return proxies_.owners_by_place.front().size(); }
  void begin_round(std::size_t round, std::size_t stride);
  /// The bytes of this rank's shard in the present round, and those of the other ranks' shards.
  [[nodiscard]] std::size_t own_bytes() const noexcept {
    return ranges_[proxies_.place].count * size_of(shards_.dtype());
  }
  [[nodiscard]] std::size_t others_bytes() const noexcept;
  [[nodiscard]] bool reads_directly() const noexcept;

  Call& call_;
  const Shards& shards_;
  const Proxies& proxies_;
  DirectReads direct_reads_;
  MemorySum sum_;
  std::vector<ElementRange> ranges_;  // These are the shards of the present round, by place.
  Buffer sums_;                       // The host's sums for the other owners lie here.
};

}  // namespace gossamer
