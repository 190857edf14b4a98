#pragma once

#include <memory>

#include "base/bytes.hpp"

namespace gossamer {

/// A copy of a call's data and of the state before that call. Speculative sums and interrupted steps are undone from
/// snapshots: by TensorState::restore() on the same team, and by Checkpoint::restore() on another team.
class Snapshot {
 public:
  /// Copies the residual, the codec's memory and any memory of gossip, which `floats` has in this order. The caller
  /// fills data(). The last snapshot's memory is used again if the size is the same.
  void take(std::size_t data_bytes, std::span<const Bytes> floats) {
    std::size_t bytes = data_bytes;
    for (const Bytes each : floats) bytes += each.size();
    if (bytes != bytes_) memory_ = std::make_unique_for_overwrite<std::byte[]>(bytes);
    bytes_ = bytes;
    data_bytes_ = data_bytes;
    ByteWriter writer({memory_.get() + data_bytes, bytes - data_bytes});
    for (const Bytes each : floats) writer.put_bytes(each);
  }
  [[nodiscard]] MutableBytes data() const noexcept { return {memory_.get(), data_bytes_}; }
  [[nodiscard]] Bytes floats() const noexcept { return {memory_.get() + data_bytes_, bytes_ - data_bytes_}; }

 private:
  std::unique_ptr<std::byte[]> memory_;
  std::size_t bytes_ = 0;
  std::size_t data_bytes_ = 0;
};

}  // namespace gossamer
