#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <string>

#include "net/frame_stream.hpp"
#include "transport/tcp/bursts.hpp"
#include "transport/tcp/inbox.hpp"
#include "transport/tcp/outbox.hpp"

namespace gossamer::tcp {

/// How much a stream takes from the outbox at a time.
struct Batch {
  std::size_t segment_bytes;  ///< of a message at most
  std::size_t bytes;          ///< after which no further segment is added
};

/// One of the connections to a peer. It carries whole segments. No function blocks.
class Stream {
 public:
  explicit Stream(ByteStream bytes);
  /// The handshake may have read beyond its last frame, so absorb_unread() is due before read().
  static std::unique_ptr<Stream> after_handshake(FrameStream connection);

  /// A stream of a StreamPool serves one endpoint after the other. Each process numbers these *sessions* from 1.
  struct Sessions {
    std::uint64_t own;
    std::uint64_t other;
  };
  /// Begins a session, by a Head with the number 0 and the receiver's session as its tag. Until such a head has come,
  /// the stream skips all segments: they belong to earlier sessions.
  void resume(const Sessions& sessions);
  /// Ends a session. The stream refers to no inbox and no outbox afterwards.
  void suspend();

  /// Reads what has come. False if there was nothing. Throws `corrupt` for what no rank sends.
  bool read(Inbox& inbox);
  /// Takes bytes as if they had been read.
  void absorb(Inbox& inbox, Bytes bytes);
  void absorb_unread(Inbox& inbox) { absorb(inbox, std::exchange(unread_, {})); }
  /// Writes one batch. False if nothing was written.
  bool write(Outbox& outbox, const Batch& batch);

  static constexpr std::uint32_t kUnwatched = ~std::uint32_t{0};

  [[nodiscard]] int fd() const noexcept { return socket().get(); }
  [[nodiscard]] const Fd& socket() const noexcept { return bytes_.socket(); }
  [[nodiscard]] bool is_encrypted() const noexcept { return bytes_.is_encrypted(); }
  Clock::duration take_tls_time() noexcept { return bytes_.take_tls_time(); }
  /// The system took less than there was; it reports when it takes more, and unblock() is due.
  [[nodiscard]] bool is_blocked() const noexcept { return blocked_; }
  void unblock() noexcept { blocked_ = false; }
  /// The other side has closed the connection, or it is broken.
  [[nodiscard]] bool has_ended() const noexcept { return bytes_.has_ended(); }
  /// It has ended by an error, or in the middle of a segment.
  [[nodiscard]] bool is_broken() const noexcept { return has_ended() && (bytes_.end_reason() != 0 || head_bytes_ > 0); }
  void close() noexcept { bytes_.close(); }
  /// Returns for how long the other host has left repeated packets unanswered. The time counts from the first call
  /// that has seen such a packet, so the function must be called regularly.
  [[nodiscard]] Clock::duration stall(Clock::time_point now) noexcept;

  std::optional<Bursts> bursts;            ///< It is empty unless the library has chosen BBR.
  std::uint32_t watched_for = kUnwatched;  ///< the events that the endpoint's epoll reports
  std::optional<std::string> device;       ///< It keeps the answer of local_device(), which is slow.
  bool has_settings = false;               ///< An endpoint has applied its Settings to the socket.

 private:
  static constexpr std::size_t kStaging = std::size_t{32} << 10;
  static constexpr std::size_t kMostSegments = 16;
  static constexpr std::size_t kMaxParts = 3 * kMostSegments;  // A segment has a head, data and a tail.

  bool read_once(Inbox& inbox);
  void take_head(Inbox& inbox);
  bool write_backlog();
  void arrive(Inbox& inbox, std::size_t bytes) noexcept;
  void take_segments(Outbox& outbox, const Batch& batch) noexcept;
  std::size_t list_unwritten(std::array<iovec, kMaxParts>& parts) const noexcept;
  void wrote(Outbox& outbox, std::size_t bytes) noexcept;

  ByteStream bytes_;
  std::uint64_t session_ = 0;           ///< It stays 0 outside a pool.
  std::uint64_t arriving_session_ = 0;  ///< The segments that arrive are for this session.
  std::size_t skipped_ = 0;             ///< So many bytes of an earlier session's segment have yet to come.
  std::vector<std::byte> unread_;       ///< The handshake has read these bytes.
  std::vector<std::byte> backlog_;      ///< These bytes go out before any further segment.
  Clock::time_point stalled_since_{};   ///< stall() has first seen the last stall at this time.

  // The segment that is being read.
  Head head_{};
  std::size_t head_bytes_ = 0;  ///< that have come
  Message* message_ = nullptr;  ///< null while the head is read
  std::size_t segment_read_ = 0;
  std::unique_ptr<std::byte[]> staging_;

  // The segments that are being written.
  bool blocked_ = false;
  std::array<Segment, kMostSegments> segments_{};
  std::size_t count_ = 0;
  std::size_t written_ = 0;    ///< of the first segment with its head
  std::size_t unwritten_ = 0;  ///< of all segments with their heads
};

}  // namespace gossamer::tcp
