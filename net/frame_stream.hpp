#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "net/socket.hpp"

namespace gossamer {

/// One message. The protocol that uses the stream defines the kinds.
struct Frame {
  std::uint32_t kind = 0;
  std::vector<std::byte> payload;
};

/// `text` from another process as messages and logs show it: control characters become spaces.
std::string printable(std::string_view text);

/// A connected non-blocking socket that carries frames (magic, kind, length, payload). No function blocks. For one
/// thread at a time. The other side is not trusted: next() throws `corrupt` for bytes that are no frame and for a frame
/// longer than the limit, and the stream must not be used any more.
class FrameStream {
 public:
  /// `largest`: the limit for the payload of a received frame, in bytes.
  FrameStream(Fd socket, std::size_t largest) noexcept : socket_(std::move(socket)), largest_(largest) {}

  [[nodiscard]] int fd() const noexcept { return socket_.get(); }
  [[nodiscard]] const Fd& socket() const noexcept { return socket_; }
  void accept_up_to(std::size_t largest) noexcept { largest_ = largest; }

  /// Ends the framing: returns the socket, and what has been read beyond the last frame.
  std::pair<Fd, std::vector<std::byte>> release();
  /// Closes the connection. ended() is then true.
  void disconnect() noexcept;

  /// Queues a frame and sends as much as the socket takes; flush() sends more.
  void send(std::uint32_t kind, Bytes payload);
  void flush();
  [[nodiscard]] bool wants_write() const noexcept { return sent_ < out_.size(); }

  /// Reads what has arrived and returns the next whole frame, or nothing.
  std::optional<Frame> next();
  /// Whether next() would return a frame without reading.
  [[nodiscard]] bool has_frame() const noexcept;
  /// True once the connection has ended and next() has returned every whole frame.
  [[nodiscard]] bool ended() const noexcept { return ended_; }
  /// The errno with which the connection ended; 0 if the other side closed it.
  [[nodiscard]] int end_reason() const noexcept { return end_reason_; }

 private:
  std::optional<Frame> take();
  bool fill();

  Fd socket_;
  std::size_t largest_;
  std::vector<std::byte> in_;
  std::size_t read_ = 0;  // bytes of in_ that take() has consumed
  std::vector<std::byte> out_;
  std::size_t sent_ = 0;  // bytes of out_ that the socket has taken
  bool ended_ = false;
  int end_reason_ = 0;
};

}  // namespace gossamer
