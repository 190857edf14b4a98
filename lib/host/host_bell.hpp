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

  /// By which other ranks open the bell.
  [[nodiscard]] OpenFile file() const noexcept { return OpenFile::of(descriptor()); }
  [[nodiscard]] int descriptor() const noexcept { return reading_.get(); }
  void ring() const noexcept;

 private:
  Fd reading_;
  Fd writing_;  // The ranks that have opened the bell have none, and write to reading_.
};

}  // namespace gossamer
