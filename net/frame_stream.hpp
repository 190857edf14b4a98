#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/blob.hpp"
#include "net/byte_stream.hpp"

namespace gossamer {

/// One message. The protocol that uses the stream defines the kinds.
struct Frame {
  std::uint32_t kind = 0;
  std::vector<std::byte> payload;
};

/// `text` from another process as messages and logs show it: control characters become spaces.
std::string printable(std::string_view text);
/// The rest of a sentence that begins with another process, whose secret is not that of this process.
std::string secrets_differ(bool is_set_here, bool is_set_there);

/// A connected non-blocking socket that carries frames (magic, kind, length, payload). No function blocks. For one
/// thread at a time. The other side is not trusted: next() throws `corrupt` for bytes that are no frame and for a frame
/// longer than the limit, and `mismatch` if OpenSSL refuses the handshake. That is a WrongSecretError if the two sides
/// do not have the same secret. The stream must then not be used any more.
class FrameStream {
 public:
  /// `largest`: the limit for the payload of a received frame, in bytes.
  FrameStream(Fd socket, std::size_t largest) noexcept : bytes_(std::move(socket)), largest_(largest) {}

  [[nodiscard]] int fd() const noexcept { return socket().get(); }
  [[nodiscard]] const Fd& socket() const noexcept { return bytes_.socket(); }
  void accept_up_to(std::size_t largest) noexcept { largest_ = largest; }

  /// All further frames go by TLS, if there is a secret. Frames wait until next() has ended the handshake. A
  /// client throws `mismatch` if this host's OpenSSL forbids the handshake.
  void encrypt(const Secret& secret, TlsRole role);
  [[nodiscard]] bool is_encrypted() const noexcept { return bytes_.is_encrypted(); }
  /// See ByteStream::has_answered().
  [[nodiscard]] bool has_answered() const noexcept { return bytes_.has_answered(); }

  /// Ends the framing: returns the connection, and what has been read beyond the last frame.
  std::pair<ByteStream, std::vector<std::byte>> release();
  /// Closes the connection. ended() is then true.
  void disconnect() noexcept;

  /// Queues a frame and sends as much as the socket takes; flush() sends more.
  void send(std::uint32_t kind, Bytes payload);
  void flush();
  [[nodiscard]] std::size_t unsent_bytes() const noexcept { return out_.size() - sent_; }
  [[nodiscard]] bool wants_write() const noexcept { return sent_ < out_.size() && !bytes_.is_shaking_hands(); }

  /// Reads what has arrived and returns the next whole frame, or nothing.
  std::optional<Frame> next();
  /// Whether next() would return a frame without reading.
  [[nodiscard]] bool has_frame() const noexcept;
  /// True once the connection has ended and next() has returned every whole frame.
  [[nodiscard]] bool ended() const noexcept { return bytes_.has_ended(); }
  /// The errno with which the connection ended; 0 if the other side closed it.
  [[nodiscard]] int end_reason() const noexcept { return bytes_.end_reason(); }

 private:
  std::optional<Frame> take();
  bool fill();
  [[noreturn]] void fail_for_opening(Bytes first) const;
  [[noreturn]] void fail_for_handshake(const Error& error) const;
  [[nodiscard]] std::string other_process() const;

  ByteStream bytes_;
  std::size_t largest_;
  std::vector<std::byte> in_;
  std::size_t read_ = 0;  // bytes of in_ that take() has consumed
  std::vector<std::byte> out_;
  std::size_t sent_ = 0;  // bytes of out_ that the socket has taken
};

}  // namespace gossamer
