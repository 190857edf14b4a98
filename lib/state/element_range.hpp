#pragma once

#include <cstdint>

namespace gossamer {

/// Consecutive elements of a tensor.
struct ElementRange {
  std::uint64_t offset = 0;
  std::uint64_t count = 0;

  [[nodiscard]] std::uint64_t end() const noexcept { return offset + count; }
  bool operator==(const ElementRange&) const = default;
};

}  // namespace gossamer
