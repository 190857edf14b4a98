#pragma once

#include <memory>

#include "base/bytes.hpp"

namespace gossamer {

/// A copy of a call's data and of the state before that call. Speculative sums and interrupted steps are undone from
/// snapshots: by TensorState::restore() on the same team, and by restore_state() on another team.
class Snapshot {
 public:
  /// Makes room for data() and floats(), which the caller fills. The last snapshot's memory is used again if the size
  /// is the same.
  void resize(std::size_t data_bytes, std::size_t floats) {
    const std::size_t bytes = data_bytes + floats * sizeof(float);
    if (bytes != bytes_) memory_ = std::make_unique_for_overwrite<std::byte[]>(bytes);
    bytes_ = bytes;
    data_bytes_ = data_bytes;
  }
  [[nodiscard]] MutableBytes data() const noexcept { return {memory_.get(), data_bytes_}; }
  /// The residual, the codec's memory and any memory of gossip, in this order.
  [[nodiscard]] MutableBytes floats() const noexcept { return {memory_.get() + data_bytes_, bytes_ - data_bytes_}; }

 private:
  std::unique_ptr<std::byte[]> memory_;
  std::size_t bytes_ = 0;
  std::size_t data_bytes_ = 0;
};

}  // namespace gossamer
