#pragma once

#include <utility>

#include "base/deadline.hpp"
#include "lib/device/device_stream.hpp"
#include "lib/engine/call.hpp"
#include "lib/engine/engine.hpp"

namespace gossamer {

/// Measures for how long at least one of several streams works. For the driving thread.
class BusyClock {
 public:
  void begin() noexcept {
    if (streams_++ == 0) since_ = Clock::now();
  }
  void end() noexcept {
    if (--streams_ == 0) seconds_ += seconds_since(since_);
  }
  /// The seconds since the last call of this function. No stream works.
  double take() noexcept { return std::exchange(seconds_, 0); }

 private:
  int streams_ = 0;
  double seconds_ = 0;
  Clock::time_point since_;
};

/// Lets coroutines wait for a stream. For the driving thread.
class StreamSignal final : private ProgressHandler {
 public:
  /// The arguments must outlive this object.
  StreamSignal(Engine& engine, DeviceStream& stream, BusyClock& clock) noexcept
      : engine_(engine), stream_(stream), clock_(clock), ended_(engine) {}
  ~StreamSignal() override { synchronise(); }
  StreamSignal(StreamSignal&&) = delete;

  /// Expects the end of the work that the stream has been given so far.
  void expect();
  /// Waits for the end of all work that the stream has been given, even if the call fails meanwhile: the memory that
  /// the work uses may then be freed.
  Task wait(Call& call);
  /// Raised at the end that expect() expects. If the device has failed, all jobs fail.
  [[nodiscard]] Signal& ended() noexcept { return ended_; }
  /// Whether work that expect() or wait() expects has not ended yet.
  [[nodiscard]] bool under_way() const noexcept { return watched_; }
  /// Blocks until the stream has ended its work, even if it fails.
  void synchronise() noexcept;

 private:
  bool on_progress() override;
  [[nodiscard]] bool must_poll() const noexcept override { return true; }
  void watch(bool on);

  Engine& engine_;
  DeviceStream& stream_;
  BusyClock& clock_;
  Signal ended_;
  bool watched_ = false;  // by the engine, which calls on_progress()
};

}  // namespace gossamer
