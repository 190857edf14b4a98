#pragma once

#include <cstdint>

namespace gossamer {

/// 64 random bits from the kernel, which nobody outside this process can guess. Throws `system`.
std::uint64_t random_token();

}  // namespace gossamer
