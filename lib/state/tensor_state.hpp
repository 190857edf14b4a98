#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/huge_pages.hpp"
#include "lib/collectives/reduction_plan.hpp"
#include "lib/state/carried_residual.hpp"
#include "lib/state/shard_memory.hpp"
#include "lib/state/snapshot.hpp"

namespace gossamer {

/// The calls that a tensor's state has seen. Ranks with different counts must not go on together. A call that a failure
/// has cut short does not count; on ranks where the same call has succeeded, the state is one step ahead.
struct Progress {
  std::uint64_t calls = 0;   ///< all-reduces and broadcasts; numbers the random streams
  std::uint32_t dense = 0;   ///< all-reduces among `calls` that dense_calls= left uncompressed
  std::uint64_t mixes = 0;   ///< calls of mix()
  std::uint64_t rounds = 0;  ///< mixes that made an exchange; numbers the graphs of a changing topology
};

/// Densities that a rank has measured in its calls. Ranks exchange them before every call. They are part of the saved
/// state.
struct Measured {
  float own = 0;          ///< share of the elements that have entries in this rank's contribution; 0: not measured yet
  float sum = 0;          ///< the same for the sum of all contributions
  std::uint32_t age = 0;  ///< calls since the measurement
};

/// Whether a codec sends the values as they are.
[[nodiscard]] inline bool is_uncompressed(TensorCodec& codec) noexcept {
  return codec.stepwise() != nullptr && codec.stepwise()->in_place() != nullptr;
}

/// All that a tensor's sums remember from call to call. The state refers to no engine and holds no buffer of messages.
/// Where a host's ranks sum first, the codec and the residual belong to this rank's share of the tensor.
struct TensorState {
  /// Moves the codec out of `choice`.
  TensorState(const Shape& shape, CodecChoice& choice, std::span<const Dimension> dimensions)
      : error_feedback(choice.error_feedback), plans(plans_to_take(choice, shape, dimensions)) {
    if (is_uncompressed(codec())) error_feedback = false;
    if (error_feedback) resize_in_huge_pages(residual, shape.count());
  }

  bool error_feedback;

  /// Each call takes one of these plans. Every plan has a codec object; the first plan's keeps the state.
  std::vector<ReductionPlan> plans;
  std::vector<float> residual;  ///< empty without error feedback
  /// It is null unless the tensor is sharded and compressed. `plans` then has the codec `identity`.
  std::unique_ptr<ShardMemory> shards;
  Measured measured;
  Progress progress;
  CarriedResidual carried;
  bool is_edited = true;  ///< The state was made, loaded, set or reset after a step's last snapshot.

  // The next all-reduce tells the other ranks what a loaded state means for them:
  std::optional<int> residual_owner;  ///< The rank in whose place this rank has loaded a residual.
  bool resets_codec = false;          ///< This rank could not take the codec's memory.
  /// So many ranks have saved the residual, if that was another number than the team has, and no sum has come since.
  /// Otherwise this is 0. See Plan::adapt_residual().
  int residual_ranks = 0;

  [[nodiscard]] TensorCodec& codec() const noexcept { return *plans.front().codec; }
  /// Copies all that a sum of `data` changes. The data and the residual must be in host memory.
  [[nodiscard]] Snapshot snapshot(Bytes data) const {
    Snapshot taken;
    taken.resize(data.size(), residual.size() + codec().state().size());
    ByteWriter floats(taken.floats());
    floats.put_bytes(std::as_bytes(std::span(residual)));
    floats.put_bytes(std::as_bytes(codec().state()));
    std::ranges::copy(data, taken.data().begin());
    return taken;
  }
  void restore(const Snapshot& taken, std::byte* data) {
    std::ranges::copy(taken.data(), data);
    ByteReader floats(taken.floats());
    for (const std::span<float> each : {std::span(residual), codec().state()})
      std::ranges::copy(floats.take(each.size_bytes()), std::as_writable_bytes(each).begin());
  }
  /// Scales the carried residual, too. The residual must be in host memory.
  void scale_residual(double factor) noexcept {
    for (const std::span<float> each : {std::span(residual), carried.all()}) {
      for (float& value : each) value = static_cast<float>(value * factor);
    }
  }
  void reset_codec() const {
    for (const ReductionPlan& plan : plans) plan.codec->reset();
    if (shards) shards->reset();
  }
  /// To be called when the ranks have compared an all-reduce. `any_resets`: some rank could not take the codec's
  /// memory.
  void mark_told(bool any_resets) {
    residual_owner.reset();
    resets_codec = false;
    if (any_resets) reset_codec();
  }
};

}  // namespace gossamer
