#pragma once

#include <map>
#include <optional>
#include <vector>

#include "lib/membership/group/messages.hpp"

namespace gossamer::group {

/// The chunks that a newcomer has got, of the newest transfer.
class ChunkInbox {
 public:
  /// The chunks may take spare_memory() besides `kept_bytes`. Throws `memory` if those of the state alone exceed that.
  void add(SnapshotChunk chunk, std::size_t kept_bytes);
  /// Whether the sums of later steps have piled up beyond the limit. No chunk is kept then.
  [[nodiscard]] bool has_overflowed() const noexcept { return has_overflowed_; }
  [[nodiscard]] const TransferId& transfer() const noexcept { return transfer_; }
  /// The chunks of all members for this step, in rank order, once they are all here.
  std::optional<std::vector<SnapshotChunk>> take(std::uint64_t step);

 private:
  TransferId transfer_;
  std::size_t bytes_ = 0;
  bool has_overflowed_ = false;
  std::map<std::uint64_t, std::map<std::uint32_t, SnapshotChunk>> chunks_;  // by step and rank
};

}  // namespace gossamer::group
