#pragma once

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <string>

#include "net/socket.hpp"

namespace gossamer::test {

/// A file in memory that takes warnings.
struct WarningsFile {
  /// Linux does not lock the position of such a file, so two threads could write over each other's lines.
  WarningsFile() { fcntl(file.get(), F_SETFL, O_APPEND); }

  [[nodiscard]] std::string text() const {
    std::string all(10'000, '\0');
    all.resize(static_cast<std::size_t>(std::max<ssize_t>(pread(file.get(), all.data(), all.size(), 0), 0)));
    return all;
  }
  Fd file{memfd_create("warnings", MFD_CLOEXEC)};
};

/// Takes what the process writes to stderr, as long as the object exists.
class CapturedStderr {
 public:
  CapturedStderr() { dup2(warnings_.file.get(), STDERR_FILENO); }
  CapturedStderr(const CapturedStderr&) = delete;
  CapturedStderr& operator=(const CapturedStderr&) = delete;
  ~CapturedStderr() { dup2(saved_.get(), STDERR_FILENO); }

  [[nodiscard]] std::string text() const { return warnings_.text(); }

 private:
  WarningsFile warnings_;
  Fd saved_{dup(STDERR_FILENO)};
};

}  // namespace gossamer::test
