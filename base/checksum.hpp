#pragma once

#include <cstdint>

#include "base/bytes.hpp"

namespace gossamer {

/// FNV-1a over words of 8 bytes: fast enough for a residual, and good enough to detect a damaged file. Saved states and
/// pools contain its result.
std::uint64_t checksum_of(Bytes bytes) noexcept;

}  // namespace gossamer
