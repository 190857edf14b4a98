#pragma once

#include <optional>
#include <vector>

#include "lib/plan/plan.hpp"
#include "lib/plan/sharded/owner_level.hpp"
#include "lib/plan/sharded/proxy_level.hpp"

namespace gossamer {

/// The all-reduce of outer=iso (IsoLoCo, arXiv 2607.03011). Each rank owns a shard of whole matrices and blocks of
/// rows. A reduce-scatter gives the owner the mean of the ranks' changes, and the owner flattens the spectrum of each
/// block. An all-gather then gives all ranks the same bits, whatever their processors are.
///
/// The ranks of a host sum exactly. Between hosts a value is encoded twice: on its way to the owner, and on its way
/// back. What the codec drops stays in the plan's residual, and goes into the next mean or flush. What the codec
/// drops on the way back joins the next mean after the flattening.
class IsotropicMean {
 public:
  /// The plan must have matrices, and must outlive this object. Its team must reach all proxies.
  explicit IsotropicMean(Plan& plan);

  /// Replaces `changes`, which have the plan's shape, as a part of a call that has begun on the plan. If a codec
  /// compresses, changes of 2¹⁰⁰ and more count as infinite, since their sums might be.
  ///
  /// `kept_shares` says for each of the plan's arrays how much the owner keeps of what orthogonalising drops. Narrow
  /// matrices then get only sparing_steps(). The span must outlive the coroutine. If it is empty, all matrices are
  /// flattened fully.
  Task run(SumRequest request, std::span<const float> kept_shares);

  /// The memory of a codec that learns from call to call. That memory is of use only on this rank of this team.
  [[nodiscard]] std::vector<std::span<float>> state();
  [[nodiscard]] std::size_t memory_bytes() const noexcept;
  [[nodiscard]] CoroutineHome& home() noexcept { return plan_.home(); }

 private:
  /// The array in which a block lies.
  struct Origin {
    std::size_t number;
    std::size_t rows;
  };

  [[nodiscard]] std::vector<Origin> find_origins() const;
  [[nodiscard]] std::span<float> floats(std::byte* values) const noexcept {
    return {reinterpret_cast<float*>(values), plan_.shape().count()};
  }
  [[nodiscard]] std::span<float> part_of(std::span<float> all, int rank) const noexcept {
    return all.empty() ? all : all.subspan(shards_.of(rank).offset, shards_.of(rank).count);
  }
  [[nodiscard]] std::span<float> take_residual(std::byte* values);
  void find_owners(std::byte* values);
  Task exact_mean(ShardArrays arrays, std::span<float> residual);
  Task compressed_mean(ShardArrays arrays, std::span<float> residual, SumTranscript* transcript);
  void flatten(std::byte* shard, std::span<float> residual);

  Plan& plan_;
  CodecChoice codec_;
  Shards shards_;  // The values are float32 if the codec is lossy, and otherwise have the plan's type.
  Proxies proxies_;
  RandomStreams random_;
  std::optional<ProxyLevel> proxy_level_;  // It is empty where ranks share no memory.
  OwnerLevel owner_level_;
  std::optional<ShardMemory> memory_;     // It is empty if nothing is compressed.
  ShardMemory::Streams means_;            // These streams carry the all-gather.
  std::vector<Matrices::Matrix> blocks_;  // This rank's shard has these blocks.
  std::vector<Origin> origins_;           // Each block has one.
  std::vector<float> staged_;             // It is empty if the shards have the plan's type.

  // These fields belong to the call under way.
  std::vector<std::byte*> values_;  // The values of each of Proxies::owners() lie here.
  std::vector<std::span<float>> residuals_;
  std::span<const float> kept_shares_;
};

}  // namespace gossamer
