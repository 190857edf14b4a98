#pragma once

#include <functional>

namespace gossamer {

/// Tells a forked child that the owner of this object belongs to the parent.
class ForkGuard {
 public:
  /// Throws `memory`.
  ForkGuard();

  /// Whether this process is a child, forked after this object was made.
  [[nodiscard]] bool in_child() const noexcept;

 private:
  unsigned forks_;
};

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

/// As long as this object lives, each fork() calls a function in the parent: with true before, and with false after.
class ForkNotice {
 public:
  using Notice = std::function<void(bool is_forking)>;

  /// `notice` must not throw.
  explicit ForkNotice(Notice notice);
  ~ForkNotice();
  ForkNotice(ForkNotice&&) = delete;

 private:
  Notice notice_;
};

}  // namespace gossamer
