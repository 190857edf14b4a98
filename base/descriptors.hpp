#pragma once

#include <string_view>

namespace gossamer {

/// Writes all of the text. Returns 0, or the errno of the failure. A pipe without a reader and a limit on the size of
/// files raise no signal. Allocates nothing, and leaves errno, the signals' handlers and the thread's mask as they are.
int write_without_signals(int fd, std::string_view text) noexcept;

/// Puts a placeholder in the place of a closed stdin, stdout or stderr, where reads and writes fail as before. The
/// next socket or file would otherwise get that number, and with it the lines of the log and the program's output.
void reserve_standard_descriptors() noexcept;

}  // namespace gossamer
