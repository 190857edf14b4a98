#pragma once

#include <optional>
#include <string>

#include "base/deadline.hpp"
#include "base/function_ref.hpp"
#include "base/interruption.hpp"
#include "base/log.hpp"

namespace gossamer {

/// Says for whom a process waits: after ten seconds, and then once a minute. An object that serves one wait after the
/// other writes no more than one line in a minute, either.
class LongWait {
 public:
  static constexpr Seconds kFirstLine{10};
  static constexpr Seconds kBetweenLines{60};

  /// Writes nothing.
  LongWait() noexcept : LongWait(Log(0, LogLevel::error), 0) {}
  LongWait(const Log& log, double timeout_seconds) noexcept : log_(log), timeout_seconds_(timeout_seconds) {}

  /// The present wait has begun then. The first wait begins with the object.
  void begin(Clock::time_point since = Clock::now()) noexcept { since_ = since; }
  void write_to(const Log& log) noexcept { log_ = log; }
  /// Writes "has waited 10 s (timeout=30) for " and `whom()`, if a line is due.
  void remind(FunctionRef<std::string()> whom, Clock::time_point now = Clock::now()) {
    if (now - since_ < kFirstLine || (said_ && now - *said_ < kBetweenLines) || !log_.on(LogLevel::warn)) return;
    said_ = now;
    const auto seconds = static_cast<long long>(Seconds(now - since_).count());
    log_.warn("has waited ", seconds, " s (timeout=", timeout_seconds_, ") for ", whom());
  }
  /// For each turn of a loop that waits: throws like expect_no_interruption(), or else reminds.
  void mind(FunctionRef<std::string()> whom) {
    expect_no_interruption();
    remind(whom);
  }

 private:
  Log log_;
  double timeout_seconds_;
  Clock::time_point since_ = Clock::now();
  std::optional<Clock::time_point> said_;
};

}  // namespace gossamer
