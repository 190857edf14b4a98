#pragma once

#include <exception>
#include <mutex>
#include <optional>

#include "lib/engine/call.hpp"
#include "lib/team/team.hpp"

namespace gossamer {

/// Runs the exchanges of late=, one at a time. An exchange outlives the call that starts it, so no job of the engine
/// sees its traffic or its failure. This class keeps both for a later call.
class BackgroundExchange {
 public:
  explicit BackgroundExchange(const Team& team) noexcept : team_(team) {}

  // ---- For the driving thread ---------------------------------------------------------------------------------------

  /// `counter` counts the traffic of `exchange`. The last exchange must have arrived.
  void start(Task exchange, const Call& counter);
  /// Waits for the exchange that is under way, if any is. `call` takes over the traffic that no call has counted yet.
  Task arrive(Call& call);

  // ---- For other threads, between calls -----------------------------------------------------------------------------

  /// Blocks until no exchange is under way. It is due before the destructor.
  void wait();

  // ---- While no exchange is under way -------------------------------------------------------------------------------

  /// Returns the failure of the last exchange once. Null if there is none.
  std::exception_ptr take_failure() noexcept { return std::exchange(failure_, nullptr); }

 private:
  Task run(CoroutineHome& home, Task exchange);
  Task join(CoroutineHome& home);

  const Team& team_;
  CoroutineHome home_;
  std::optional<Task> under_way_;
  const Call* uncounted_ = nullptr;
  std::exception_ptr failure_;
  std::mutex waiting_;  // The tensors of a Bucket, and goss_comm_describe, may wait in several threads.
};

}  // namespace gossamer
