#pragma once

#include <functional>

#include "lib/state/shards.hpp"
#include "lib/state/tensor_state.hpp"

namespace gossamer {

/// A tensor's residual by the numbers of its elements, whether the codec keeps a value or the value is carried.
class Residual {
 public:
  /// `state` and `shape` must outlive this object. `share` is empty unless the codec works on a share of the elements.
  /// `gpu` is null unless NCCL sums the tensor's data there.
  Residual(TensorState& state, const Shape& shape, std::optional<ElementRange> share, const DeviceAllocation* gpu)
      : state_(state), shape_(shape), share_(share), gpu_(gpu) {}
  /// For a sharded tensor. `kept_for` returns the state's residual for a rank's shard, which may be empty.
  void set_shards(const Shards& shards, std::function<std::span<float>(int)> kept_for) {
    shards_ = &shards;
    kept_for_ = std::move(kept_for);
  }

  /// Moves all of the residual into one array with a value for each element, and returns that array.
  [[nodiscard]] std::span<float> whole();
  /// Moves that array's values to where a loaded state has them, so that a resumed run has the same bits.
  void divide();
  /// Stores the residual of the elements from number `first` on, or adds it. The codec's own residual takes what it has
  /// room for. The rest is carried into this rank's next contribution.
  void place(Bytes floats, std::size_t first, bool adds);
  /// Writes a value for each element.
  void copy_to(std::span<float> out) const;
  [[nodiscard]] double norm() const;

 private:
  [[nodiscard]] std::size_t first_kept() const noexcept { return share_ ? share_->offset : 0; }

  TensorState& state_;
  const Shape& shape_;
  std::optional<ElementRange> share_;
  const DeviceAllocation* gpu_;
  const Shards* shards_ = nullptr;
  std::function<std::span<float>(int)> kept_for_;
};

}  // namespace gossamer
