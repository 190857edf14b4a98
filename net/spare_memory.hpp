#pragma once

#include <cstddef>
#include <string_view>

namespace gossamer {

/// The most bytes that a process keeps of another process's data before the program takes them: half of the host's
/// memory, or half of `ulimit -v` if that is less.
std::size_t spare_memory() noexcept;
/// Throws `memory` if `what` has more bytes than that.
void expect_spare_memory(std::size_t bytes, std::string_view what);

}  // namespace gossamer
