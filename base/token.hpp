#pragma once

#include <cstdint>

#include "base/bytes.hpp"

namespace gossamer {

/// Fills up to 256 bytes from the kernel, so that nobody outside this process can guess them. Throws `system`.
void fill_randomly(MutableBytes bytes);
/// 64 such bits.
std::uint64_t random_token();

}  // namespace gossamer
