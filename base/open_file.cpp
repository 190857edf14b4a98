#include "base/open_file.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <string>

#include "base/descriptors.hpp"
#include "base/error.hpp"

namespace gossamer {

OpenFile OpenFile::of(int descriptor) noexcept {
  struct stat status {};
  fstat(descriptor, &status);
  return {static_cast<std::int32_t>(getpid()), descriptor, status.st_dev, status.st_ino};
}

Fd OpenFile::open(int flags) const {
  reserve_standard_descriptors();
  const std::string path = sentence("/proc/", process, "/fd/", descriptor);
  Fd own(::open(path.c_str(), flags | O_CLOEXEC));
  std::string reason = std::strerror(errno);
  if (own.valid()) {
    const OpenFile found = of(own.get());
    if (found.device == device && found.inode == inode) return own;
    // In another container the process may be another one, and the file one of its own.
    reason = "it is another file: are the ranks in two containers?";
  }
  fail(Status::unsupported, "process ", process, " cannot share memory with this one (", path, ": ", reason,
       "); with node=off ranks exchange messages instead");
}

bool OpenFile::is_visible() const noexcept {
  std::array<char, 64> path{};
  std::snprintf(path.data(), path.size(), "/proc/%d/fd/%d", process, descriptor);
  struct stat status {};
  return stat(path.data(), &status) == 0 && status.st_dev == device && status.st_ino == inode;
}

}  // namespace gossamer
