#pragma once

#include <chrono>
#include <cstdint>
#include <mutex>
#include <ratio>
#include <string>
#include <string_view>
#include <vector>

#include "base/deadline.hpp"
#include "base/fd.hpp"
#include "base/log.hpp"
#include "lib/engine/call.hpp"

namespace gossamer {

/// Writes a timeline of a rank's calls in the Chrome trace format, for Perfetto or chrome://tracing. Viewers drop
/// events that overlap on one track without one being inside the other: calls at the same time have tracks of their
/// own.
class Trace {
 public:
  /// Creates FILE.RANK.json if `number` is 1, else FILE-NUMBER.RANK.json. Where the trace of another communicator is
  /// being written, in any process, it takes the next number. Throws `system`. If the file takes no more
  /// calls, the trace ends with a warning in `log`.
  Trace(const std::string& file, int rank, const Log& log, int number = 1);
  ~Trace();
  Trace(Trace&&) = delete;

  /// That the file's name has.
  [[nodiscard]] int number() const noexcept { return number_; }
  /// Adds a call that lasted from `start` until now. Any thread.
  void call(const char* operation, const Call& call, Clock::time_point start);

 private:
  using Ticks =
      std::chrono::duration<std::int64_t, std::ratio<1, 10'000'000>>;  ///< the last digit of times in the file

  [[nodiscard]] std::size_t free_track(Ticks start, Ticks end);
  void append(std::string_view text);

  std::mutex mutex_;
  Log log_;
  std::string path_;
  Fd file_;
  std::size_t bytes_ = 0;  ///< of the whole events in the file
  bool has_ended_ = false;
  int rank_;
  int number_;
  bool first_ = true;
  std::vector<Ticks> track_ends_;  ///< when the last call on each track ended
  Clock::time_point origin_ = Clock::now();
};

}  // namespace gossamer
