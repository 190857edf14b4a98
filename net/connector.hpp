#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "base/deadline.hpp"
#include "net/frame_stream.hpp"

namespace gossamer {

/// Connects to a process that may be reached at any of several addresses, and that proves by its answer to a greeting
/// to be the right one. Begins the attempts a little apart and gives none up before it has failed: a busy process may
/// answer late, and to a process that has answered, a dropped connection would look like a death. No function blocks:
/// call step() until it returns a stream or failed() is true.
class Connector {
 public:
  /// Sends `greeting` on every connection, if there is one. The first on which a frame equal to `answer` comes is the
  /// right one.
  Connector(std::vector<SocketAddress> candidates, std::optional<Frame> greeting, Frame answer)
      : candidates_(std::move(candidates)), greeting_(std::move(greeting)), answer_(std::move(answer)) {}

  /// Continues all attempts. Returns the connection once there is one.
  std::optional<FrameStream> step();
  /// Whether the attempts at all addresses have failed.
  [[nodiscard]] bool failed() const noexcept { return attempts_.empty() && begun_ == candidates_.size(); }
  /// "10.0.0.3:4242: Connection refused; [::1]:4242: no answer"
  [[nodiscard]] std::string report() const;
  /// Appends the descriptors that step() waits for.
  void add_to(std::vector<pollfd>& ready) const;

 private:
  struct Attempt {
    FrameStream stream;
    std::string address;
    bool connected = false;
  };
  enum class Progress { none, answered, over };

  void begin_next();
  Progress advance(Attempt& attempt);

  std::vector<SocketAddress> candidates_;
  std::optional<Frame> greeting_;
  Frame answer_;
  std::size_t begun_ = 0;  // candidates begun
  Clock::time_point last_begun_{};
  std::vector<Attempt> attempts_;
  std::vector<std::string> failures_;
};

}  // namespace gossamer
