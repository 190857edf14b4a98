#pragma once

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <mutex>
#include <ratio>
#include <string>
#include <vector>

#include "base/deadline.hpp"
#include "lib/engine/call.hpp"

namespace gossamer {

/// Writes a timeline of a rank's calls in the Chrome trace format, for Perfetto or chrome://tracing. Viewers drop
/// events that overlap on one track without one being inside the other: calls at the same time have tracks of their
/// own.
class Trace {
 public:
  /// Creates FILE.RANK.json if `number` is 1, else FILE-NUMBER.RANK.json. Where the trace of another communicator is
  /// being written, in any process, it takes the next number. Throws `system`.
  Trace(const std::string& file, int rank, int number = 1);
  ~Trace();
  Trace(const Trace&) = delete;
  Trace& operator=(const Trace&) = delete;

  /// That the file's name has.
  [[nodiscard]] int number() const noexcept { return number_; }
  /// Adds a call that lasted from `start` until now. Any thread.
  void call(const char* operation, const Call& call, Clock::time_point start);

 private:
  using Ticks =
      std::chrono::duration<std::int64_t, std::ratio<1, 10'000'000>>;  ///< the last digit of times in the file

  [[nodiscard]] std::size_t free_track(Ticks start, Ticks end);

  struct Close {
    void operator()(std::FILE* file) const noexcept { std::fclose(file); }
  };
  std::mutex mutex_;
  std::unique_ptr<std::FILE, Close> file_;
  int rank_;
  int number_;
  bool first_ = true;
  std::vector<Ticks> track_ends_;  ///< when the last call on each track ended
  Clock::time_point origin_ = Clock::now();
};

}  // namespace gossamer
