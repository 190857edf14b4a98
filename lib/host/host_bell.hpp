#pragma once

#include "base/open_file.hpp"

namespace gossamer {

/// One ring of this bell wakes all sleeping ranks of a host, so a rank needs one descriptor however many ranks the
/// host has. The bell is a pipe, which each Sleeper watches for edges and never reads. Simulated ranks have no pipe.
class HostBell {
 public:
  /// Makes the bell. Throws `system`.
  HostBell();
  /// The bell that another rank has made. Throws `unsupported` if this process may not open it.
  explicit HostBell(const OpenFile& file);
  ~HostBell();
  HostBell(const HostBell&) = delete;
  HostBell& operator=(const HostBell&) = delete;

  /// By which other ranks open the bell.
  [[nodiscard]] OpenFile file() const noexcept { return OpenFile::of(descriptor()); }
  [[nodiscard]] int descriptor() const noexcept { return reading_; }
  void ring() const noexcept;

 private:
  int reading_ = -1;
  int writing_ = -1;  // It equals reading_ in the ranks that have opened the bell.
};

}  // namespace gossamer
