#pragma once

#include <sys/types.h>

#include <atomic>
#include <optional>
#include <string>

#include "lib/engine/timeouts.hpp"

namespace gossamer {

/// Finds ranks that register different names, long before their timeout.
///
/// Such ranks wait for each other. That is no mistake if other threads go on to register the missing names. So a rank
/// takes part only while one thread works *alone*: that thread has made the communicator and all registrations, and the
/// program's other threads are parked. When such a rank has waited for some seconds, it tells its neighbours the number
/// and the name of its registration. A neighbour in the same state compares them with its own.
class NameCheck {
 public:
  static constexpr Seconds kPatience{3};

  /// For the thread that has made the communicator, before any registration. Until then nothing is checked.
  void start();
  /// For any thread, before each registration.
  void count_registration() noexcept;
  /// For the driving thread. Returns the mismatch that ends the communicator, if there is one.
  [[nodiscard]] std::optional<Failure> check(const Timeouts::Silence& silence, FailureDetector& detector,
                                             Clock::time_point now);

 private:
  // Order of memory: both numbers are seq_cst, and publish no data.
  std::atomic<pid_t> creator_ = 0;  // It is 0 once another thread has registered a tensor.
  std::atomic<std::uint32_t> registrations_ = 0;
  std::optional<std::string> parked_;  // The last check has taken this snapshot.
  std::uint32_t told_ = 0;             // The neighbours have last heard of the registration with this number.
};

/// Whether a call with this title registers a tensor by its name.
[[nodiscard]] bool is_named_registration(std::string_view title) noexcept;
/// The failure of ranks that are in such calls with different names.
[[nodiscard]] Failure mismatch_of_names(const Minority& minority);

}  // namespace gossamer
