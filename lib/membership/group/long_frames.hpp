#pragma once

#include <deque>
#include <memory>
#include <optional>

#include "lib/membership/group/handshake.hpp"

/// A long frame travels as a head and many pieces, so that heartbeats and votes overtake it.
namespace gossamer::group {

/// The kinds of frames that a ControlLink handles itself.
enum LinkFrame : std::uint32_t { heartbeat = 1, piece = 2, long_head = 3, compressed_piece = 4, padding = 5 };

/// After so many frames other control links have their turn.
constexpr std::size_t kFramesAtOnce = 256;

class LongFrameSender {
 public:
  void add(std::uint32_t kind, std::shared_ptr<const Blob> payload) { frames_.push_back({kind, std::move(payload)}); }
  /// Drops the frames of which nothing has been sent yet.
  void drop_waiting() noexcept;
  void clear() noexcept { frames_.clear(); }
  [[nodiscard]] bool empty() const noexcept { return frames_.empty(); }
  /// Sends pieces while the system takes them. Links between near hosts may be faster than the compression, so only
  /// the pieces for a far host are compressed.
  void write(FrameStream& stream, bool is_far);

 private:
  struct LongFrame {
    std::uint32_t kind;
    std::shared_ptr<const Blob> payload;
    std::size_t sent = 0;  // It is 0 in all frames but the first.
  };

  std::deque<LongFrame> frames_;
};

/// A member keeps no long frame, since only newcomers need one.
class LongFrameReceiver {
 public:
  /// Takes a head or a piece, and returns the frame that the piece completes. Throws `corrupt` and `memory`.
  std::optional<Frame> take(const Frame& part, const Identity& self);
  /// Forgets the frame that has begun.
  void clear() noexcept {
    frame_ = {};
    lacking_ = 0;
  }
  /// So many bytes of long frames have come.
  [[nodiscard]] std::uint64_t bytes() const noexcept { return bytes_; }
  /// The frame that has begun lacks so many bytes.
  [[nodiscard]] std::uint64_t lacking() const noexcept { return lacking_; }

 private:
  std::optional<Frame> take_piece(Bytes bytes, bool keeps);

  Frame frame_{};
  std::size_t lacking_ = 0;  // frame_ lacks so many bytes.
  std::uint64_t bytes_ = 0;
};

}  // namespace gossamer::group
