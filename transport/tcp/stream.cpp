#include "transport/tcp/stream.hpp"

#include <algorithm>
#include <cstring>

namespace gossamer::tcp {
namespace {

/// The C library copies longer blocks by `rep movsb`. On AMD's processors that can take ten times as long, because a
/// head shifts the bytes against their target.
void copy_in_pieces(Bytes bytes, std::byte* to) noexcept {
  constexpr std::size_t kPiece = 2048;
  for (std::size_t at = 0; at < bytes.size(); at += kPiece) {
    std::memmove(to + at, &bytes[at], std::min(kPiece, bytes.size() - at));
  }
}

}  // namespace

Stream::Stream(ByteStream bytes)
    : bytes_(std::move(bytes)), staging_(std::make_unique_for_overwrite<std::byte[]>(kStaging)) {}

std::unique_ptr<Stream> Stream::after_handshake(FrameStream connection) {
  auto [bytes, rest] = connection.release();
  auto stream = std::make_unique<Stream>(std::move(bytes));
  stream->unread_ = std::move(rest);
  return stream;
}

// ---- Sessions ------------------------------------------------------------------------------------------------------

void Stream::resume(const Sessions& sessions) {
  session_ = sessions.own;
  Head mark{};
  mark.tag = sessions.other;
  std::ranges::copy(bytes_in(mark), std::back_inserter(backlog_));
}

/// The segments that the stream has taken must go out whole, since the receiver finds each head by the head before.
void Stream::suspend() {
  std::array<iovec, kMaxParts> parts;
  for (const iovec& part : std::span(parts).first(list_unwritten(parts))) {
    const auto* const first = static_cast<const std::byte*>(part.iov_base);
    backlog_.insert(backlog_.end(), first, first + part.iov_len);
  }
  count_ = written_ = unwritten_ = 0;
  blocked_ = false;
  watched_for = kUnwatched;
  if (std::exchange(message_, nullptr) == nullptr) return;
  skipped_ = head_.length - segment_read_;
  head_bytes_ = 0;
}

// ---- Reading -------------------------------------------------------------------------------------------------------

bool Stream::read(Inbox& inbox) {
  const bool has_read = read_once(inbox);
  while (bytes_.holds_bytes()) read_once(inbox);
  return has_read;
}

/// The rest of a segment goes straight into its message, and what follows it into the staging buffer, by one call.
bool Stream::read_once(Inbox& inbox) {
  std::array<iovec, 2> parts{};
  std::size_t count = 0;
  std::size_t direct = 0;
  if (message_ != nullptr && message_->target != nullptr) {
    direct = head_.length - segment_read_;
    parts[count++] = {message_->target + head_.offset + segment_read_, direct};
  }
  parts[count++] = {staging_.get(), kStaging};
  const std::size_t bytes = bytes_.receive(std::span(parts).first(count));
  if (bytes == 0) return false;
  if (direct > 0) arrive(inbox, std::min(bytes, direct));
  if (bytes > direct) absorb(inbox, Bytes(staging_.get(), bytes - direct));
  return true;
}

void Stream::absorb(Inbox& inbox, Bytes bytes) {
  while (!bytes.empty()) {
    std::size_t used = 0;
    if (skipped_ > 0) {
      used = std::min(bytes.size(), skipped_);
      skipped_ -= used;
    } else if (message_ == nullptr) {
      used = std::min(bytes.size(), sizeof head_ - head_bytes_);
      std::memcpy(reinterpret_cast<std::byte*>(&head_) + head_bytes_, bytes.data(), used);
      head_bytes_ += used;
      if (head_bytes_ == sizeof head_) take_head(inbox);
    } else {
      used = std::min<std::size_t>(bytes.size(), head_.length - segment_read_);
      if (message_->target != nullptr)
        copy_in_pieces(bytes.first(used), message_->target + head_.offset + segment_read_);
      arrive(inbox, used);
    }
    bytes = bytes.subspan(used);
  }
}

void Stream::take_head(Inbox& inbox) {
  if (arriving_session_ == session_) {
    message_ = &inbox.begin_segment(head_);
    segment_read_ = 0;
    return arrive(inbox, 0);
  }
  if (head_.number == 0) arriving_session_ = head_.tag;
  if (arriving_session_ > session_) fail(Status::corrupt, "segments for an endpoint that does not exist yet");
  skipped_ = head_.length;
  head_bytes_ = 0;
}

void Stream::arrive(Inbox& inbox, std::size_t bytes) noexcept {
  inbox.count(bytes);
  segment_read_ += bytes;
  if (segment_read_ < head_.length) return;
  Message& message = *std::exchange(message_, nullptr);
  head_bytes_ = 0;
  inbox.arrived(message, head_.length);
}

// ---- Writing -------------------------------------------------------------------------------------------------------

bool Stream::write_backlog() {
  const iovec part{backlog_.data(), backlog_.size()};
  const std::size_t sent = bytes_.send({&part, 1}).value_or(0);
  backlog_.erase(backlog_.begin(), backlog_.begin() + static_cast<std::ptrdiff_t>(sent));
  blocked_ = !backlog_.empty();
  return sent > 0;
}

bool Stream::write(Outbox& outbox, const Batch& batch) {
  if (!backlog_.empty()) return write_backlog();
  take_segments(outbox, batch);
  std::array<iovec, kMaxParts> parts;
  const std::size_t count = list_unwritten(parts);
  if (count == 0) return false;
  // A broken connection is noticed by reading, after the last messages that have come.
  const std::size_t sent = bytes_.send(std::span(parts).first(count)).value_or(0);
  blocked_ = sent < unwritten_;
  if (sent == 0) return false;
  wrote(outbox, sent);
  return true;
}

/// Adds segments to those that are left.
void Stream::take_segments(Outbox& outbox, const Batch& batch) noexcept {
  while (count_ < kMostSegments && unwritten_ < batch.bytes && outbox.take(segments_[count_], batch.segment_bytes)) {
    unwritten_ += sizeof(Head) + segments_[count_++].head.length;
  }
}

/// Returns the number of parts.
std::size_t Stream::list_unwritten(std::array<iovec, kMaxParts>& parts) const noexcept {
  std::size_t used = 0;
  const auto add = [&](const void* data, std::size_t size, std::size_t skipped) {
    if (size <= skipped) return;
    parts[used++] = {static_cast<std::byte*>(const_cast<void*>(data)) + skipped, size - skipped};
  };
  for (std::size_t i = 0; i < count_; ++i) {
    const Segment& segment = segments_[i];
    const std::size_t skipped = i == 0 ? written_ : 0;
    add(&segment.head, sizeof segment.head, skipped);
    const Send& send = *segment.send;
    const std::size_t from = segment.head.offset + skipped - std::min(skipped, sizeof segment.head);
    const std::size_t to = segment.head.offset + segment.head.length;
    const std::size_t split = send.data.size();
    add(send.data.data(), std::min(to, split), from);
    add(send.tail.data(), std::max(to, split) - split, std::max(from, split) - split);
  }
  return used;
}

void Stream::wrote(Outbox& outbox, std::size_t bytes) noexcept {
  written_ += bytes;
  unwritten_ -= bytes;
  std::size_t whole = 0;
  for (; whole < count_ && written_ >= sizeof(Head) + segments_[whole].head.length; ++whole) {
    written_ -= sizeof(Head) + segments_[whole].head.length;
    outbox.wrote(segments_[whole]);
  }
  if (whole == 0) return;
  std::move(segments_.begin() + static_cast<std::ptrdiff_t>(whole),
            segments_.begin() + static_cast<std::ptrdiff_t>(count_), segments_.begin());
  count_ -= whole;
}

/// The time since the last answer alone would include the pause before a message.
Clock::duration Stream::stall(Clock::time_point now) noexcept {
  const std::optional<Clock::duration> silence = unanswered_for(fd());
  if (!silence) return {};
  if (now - stalled_since_ > *silence) stalled_since_ = now;  // An answer has ended the last stall.
  return now - stalled_since_;
}

}  // namespace gossamer::tcp
