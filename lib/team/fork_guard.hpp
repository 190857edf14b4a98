#pragma once

#include "lib/membership/failure_detector.hpp"

namespace gossamer {

/// Tells a process that was forked from this one that the communicator is not its own, and closes its copies of the
/// control connections. These would keep the connections open when this process dies, so that no neighbour would notice
/// the death.
class ForkGuard {
 public:
  /// `detector` must outlive this object, and be connected. It may be null.
  explicit ForkGuard(const FailureDetector* detector);
  ~ForkGuard();
  ForkGuard(const ForkGuard&) = delete;
  ForkGuard& operator=(const ForkGuard&) = delete;

  /// Whether this process is a child, forked after this object was made.
  [[nodiscard]] bool in_child() const noexcept;

 private:
  const FailureDetector* detector_;
  unsigned forks_;
};

}  // namespace gossamer
