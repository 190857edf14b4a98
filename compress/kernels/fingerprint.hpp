#pragma once

#include <cstdint>

#include "base/bytes.hpp"

namespace gossamer::kernels {

/// The sum that goss_fingerprint() describes. word_bytes: 1, 2 or 4. Only the calling thread works.
std::uint64_t fingerprint(Bytes words, std::size_t word_bytes) noexcept;

}  // namespace gossamer::kernels
