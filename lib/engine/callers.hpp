#pragma once

#include <cstdint>
#include <functional>

namespace gossamer {

/// Makes this thread a *caller* until it ends. A caller that is not blocked may yet make the call that others wait for.
void note_caller() noexcept;

/// Tells how many threads are blocked in calls of one rank. A process may hold several ranks of a communicator.
class BlockedCallers {
 public:
  /// `communicator` is the same on all its ranks. Any thread may call `count` while this object lives.
  BlockedCallers(std::uint64_t communicator, std::function<int()> count);
  ~BlockedCallers();
  BlockedCallers(BlockedCallers&&) = delete;

  /// Whether every caller of this process is blocked in a call of this communicator.
  [[nodiscard]] bool are_all() const;

 private:
  std::uint64_t communicator_;
  std::function<int()> count_;
};

}  // namespace gossamer
