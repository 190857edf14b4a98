#pragma once

namespace gossamer {

/// While this object lives, forked children close their copies of a descriptor. These would keep a connection open when
/// this process dies, so that nobody would notice the death. To be destroyed before the descriptor is closed.
class ClosedInChildren {
 public:
  /// Throws `memory`.
  explicit ClosedInChildren(int descriptor);
  ~ClosedInChildren();
  ClosedInChildren(ClosedInChildren&&) = delete;

 private:
  int descriptor_;
};

}  // namespace gossamer
