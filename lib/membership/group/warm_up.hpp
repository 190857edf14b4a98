#pragma once

#include <poll.h>

#include "base/deadline.hpp"
#include "base/error.hpp"
#include "net/frame_stream.hpp"

namespace gossamer::group {

/// Both ends of a new connection send each other a frame of zeros, so that TCP opens its windows. Otherwise all members
/// would wait for a newcomer's slow start in its first sum. No function blocks.
class WarmUp {
 public:
  enum class State { under_way, done, failed };

  explicit WarmUp(FrameStream stream) noexcept : stream_(std::move(stream)) { stream_.accept_up_to(kBytes); }

  /// One end must call this function. An empty frame then tells the other end to begin, too.
  void begin() {
    if (std::exchange(has_begun_, true)) return;
    stream_.send(0, {});
    stream_.send(0, Blob(kBytes));
  }
  [[nodiscard]] bool has_begun() const noexcept { return has_begun_; }
  /// Whether the steps are so long that a delay of a sum matters little.
  [[nodiscard]] bool is_overdue() const noexcept { return seconds_since(made_) > kPatientSeconds; }

  State step() {
    stream_.flush();
    try {
      for (; lacking_frames_ > 0 && stream_.next(); --lacking_frames_) begin();
    } catch (const Error&) {
      return State::failed;
    }
    if (stream_.ended() || seconds_since(made_) > kMostSeconds) return State::failed;
    return waits_for().events == 0 ? State::done : State::under_way;
  }
  [[nodiscard]] pollfd waits_for() const noexcept {
    return {stream_.fd(),
            static_cast<short>((lacking_frames_ > 0 ? POLLIN : 0) | (stream_.wants_write() ? POLLOUT : 0)), 0};
  }
  [[nodiscard]] FrameStream release() noexcept { return std::move(stream_); }

 private:
  static constexpr std::size_t kBytes = 128 << 10;
  static constexpr double kPatientSeconds = 0.6;
  static constexpr double kMostSeconds = 3.6;  // On slower links the newcomer does without.

  FrameStream stream_;
  Clock::time_point made_ = Clock::now();
  bool has_begun_ = false;
  int lacking_frames_ = 2;  // The bytes after these frames belong to the transport.
};

}  // namespace gossamer::group
