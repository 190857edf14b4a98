#pragma once

#include <algorithm>
#include <cstdint>

namespace gossamer {

/// Consecutive elements of a tensor.
struct ElementRange {
  std::uint64_t offset = 0;
  std::uint64_t count = 0;

  [[nodiscard]] std::uint64_t end() const noexcept { return offset + count; }
  /// The elements that also lie in `bounds`. Even an empty result lies within the bounds.
  [[nodiscard]] ElementRange within(ElementRange bounds) const noexcept {
    const std::uint64_t first = std::clamp(offset, bounds.offset, bounds.end());
    return {first, std::clamp(end(), first, bounds.end()) - first};
  }
  bool operator==(const ElementRange&) const = default;
};

}  // namespace gossamer
