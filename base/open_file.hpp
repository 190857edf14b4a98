#pragma once

#include <cstdint>

#include "base/fd.hpp"

namespace gossamer {

/// By which other processes of the host find a file that a process has open, and that has no name.
struct OpenFile {
  std::int32_t process = 0;
  std::int32_t descriptor = -1;
  std::uint64_t device = 0;  ///< with `inode`, tells the file from all others
  std::uint64_t inode = 0;

  static OpenFile of(int descriptor) noexcept;
  /// Opens the file in this process. `flags`: as of open(). Throws `unsupported` if this process may not.
  [[nodiscard]] Fd open(int flags) const;
  /// Whether the kernel lets this process see the file, as open() needs.
  [[nodiscard]] bool is_visible() const noexcept;
};

}  // namespace gossamer
