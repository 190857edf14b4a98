#pragma once

#include "base/bytes.hpp"
#include "lib/outer/gossip_state.hpp"

/// How a GossipState lies in SavedState::gossip(). The bytes are released data. They name no parts, so the reader's
/// tensor must have the same parts as the writer's. The common parts come last, and can be read alone.
namespace gossamer {

enum class GossipParts { common, all };

[[nodiscard]] std::size_t gossip_floats(const GossipState& state, GossipParts parts);
void write_gossip(const GossipState& state, GossipParts parts, ByteWriter& writer);

class GossipReader {
 public:
  /// `saved` must outlive the reader. `widens` says that the common parts were saved as floats, and are doubles here.
  GossipReader(Bytes saved, bool widens) noexcept : saved_(saved), widens_(widens) {}

  [[nodiscard]] bool has_exactly(const GossipState& state, GossipParts parts) const {
    return bytes_of(state, parts) == saved_.size();
  }
  [[nodiscard]] bool has_at_least(const GossipState& state, GossipParts parts) const {
    return bytes_of(state, parts) <= saved_.size();
  }
  /// The saved bytes must have at least these parts.
  void read(const GossipState& into, GossipParts parts) const;

 private:
  [[nodiscard]] std::size_t bytes_of(const GossipState& state, GossipParts parts) const;

  Bytes saved_;
  bool widens_;
};

}  // namespace gossamer
