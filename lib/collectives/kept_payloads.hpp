#pragma once

#include <vector>

#include "lib/collectives/partition.hpp"

namespace gossamer {

/// Memory for all payloads that a rank receives in a direct reduce-scatter. The payloads outlast a team that fails. A
/// place may also hold an older payload, or only the beginning of a payload.
class KeptPayloads {
 public:
  /// Makes room for the chunks of this digit. The length of the codec's payloads must not depend on the values.
  void arrange(const Partition& partition, std::size_t digit, const Codec& codec);
  /// Returns the place for a digit's payload. It is empty if the last arrangement has no such slab or digit.
  [[nodiscard]] MutableBytes place(std::size_t slab, std::size_t sender) const noexcept;

 private:
  Buffer memory_;
  std::size_t ranks_ = 0;
  std::vector<MutableBytes> places_;  // by slab, and then by sender
};

}  // namespace gossamer
