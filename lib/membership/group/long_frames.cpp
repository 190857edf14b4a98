#include "lib/membership/group/long_frames.hpp"

#include "base/blob.hpp"
#include "base/byte_planes.hpp"
#include "net/spare_memory.hpp"

namespace gossamer::group {
namespace {

constexpr std::size_t kPieceBytes = 16 * 1024;

struct LongHead {
  std::uint64_t kind;
  std::uint64_t bytes;
};

void send_compressed(FrameStream& stream, Bytes bytes) {
  const Blob shorter = byte_planes::encode(bytes);
  shorter.size() < bytes.size() ? stream.send(compressed_piece, shorter) : stream.send(piece, bytes);
}

}  // namespace

void LongFrameSender::drop_waiting() noexcept {
  std::erase_if(frames_, [](const LongFrame& frame) { return frame.sent == 0; });
}

void LongFrameSender::write(FrameStream& stream, bool is_far) {
  const std::size_t most = is_far ? kFramesAtOnce / 8 : kFramesAtOnce;  // The compression takes time.
  for (std::size_t i = 0; i < most && !frames_.empty() && !stream.wants_write(); ++i) {
    LongFrame& frame = frames_.front();
    const Bytes rest = Bytes(*frame.payload).subspan(frame.sent);
    const Bytes bytes = rest.first(std::min(kPieceBytes, rest.size()));
    if (frame.sent == 0) stream.send(long_head, bytes_in(LongHead{frame.kind, rest.size()}));
    is_far ? send_compressed(stream, bytes) : stream.send(piece, bytes);
    frame.sent += bytes.size();
    if (bytes.size() == rest.size()) frames_.pop_front();
  }
}

std::optional<Frame> LongFrameReceiver::take(const Frame& part, const Identity& self) {
  if (part.kind == piece) return take_piece(part.payload, !self.is_member);
  if (part.kind == compressed_piece) return take_piece(byte_planes::decode(part.payload), !self.is_member);
  const auto [kind, bytes] = ByteReader(part.payload).get<LongHead>();
  if (!self.is_member) expect_spare_memory(bytes - std::min(bytes, self.kept_bytes), "a member's share");
  frame_ = {static_cast<std::uint32_t>(kind), {}};
  lacking_ = bytes;
  return std::nullopt;
}

std::optional<Frame> LongFrameReceiver::take_piece(Bytes bytes, bool keeps) {
  if (bytes.size() > lacking_) fail(Status::corrupt, "a piece beyond the end of its frame");
  if (keeps) {
    frame_.payload.reserve(frame_.payload.size() + lacking_);
    append_bytes(frame_.payload, bytes);
  }
  bytes_ += bytes.size();
  lacking_ -= bytes.size();
  if (lacking_ > 0) return std::nullopt;
  Frame whole = std::exchange(frame_, {});
  return keeps ? std::optional(std::move(whole)) : std::nullopt;
}

}  // namespace gossamer::group
