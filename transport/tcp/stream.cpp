#include "transport/tcp/stream.hpp"

#include <algorithm>
#include <cstring>

namespace gossamer::tcp {

Stream::Stream(ByteStream bytes)
    : bytes_(std::move(bytes)), staging_(std::make_unique_for_overwrite<std::byte[]>(kStaging)) {}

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
    if (message_ == nullptr) {
      used = std::min(bytes.size(), sizeof head_ - head_bytes_);
      std::memcpy(reinterpret_cast<std::byte*>(&head_) + head_bytes_, bytes.data(), used);
      head_bytes_ += used;
      if (head_bytes_ == sizeof head_) {
        message_ = &inbox.begin_segment(head_);
        segment_read_ = 0;
        arrive(inbox, 0);
      }
    } else {
      used = std::min<std::size_t>(bytes.size(), head_.length - segment_read_);
      if (message_->target != nullptr) {
        std::memcpy(message_->target + head_.offset + segment_read_, bytes.data(), used);
      }
      arrive(inbox, used);
    }
    bytes = bytes.subspan(used);
  }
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

bool Stream::write(Outbox& outbox, const Batch& batch) {
  std::array<iovec, 2 * kMostSegments> parts;
  std::size_t total = 0;
  const std::size_t count = gather(outbox, batch, parts, total);
  if (count == 0) return false;
  // A broken connection is noticed by reading, after the last messages that have come.
  const std::size_t sent = bytes_.send(std::span(parts).first(count)).value_or(0);
  blocked_ = sent < total;
  if (sent == 0) return false;
  wrote(outbox, sent);
  return true;
}

/// Adds segments to those that are left, and lists what is to be written.
std::size_t Stream::gather(Outbox& outbox, const Batch& batch, std::array<iovec, 2 * kMostSegments>& parts,
                           std::size_t& total) noexcept {
  std::size_t used = 0;
  const auto add = [&](const void* data, std::size_t size, std::size_t skipped) {
    if (size <= skipped) return;
    parts[used++] = {static_cast<std::byte*>(const_cast<void*>(data)) + skipped, size - skipped};
    total += size - skipped;
  };
  for (std::size_t i = 0; i < kMostSegments; ++i) {
    if (i == count_) {
      if (total >= batch.bytes || !outbox.take(segments_[i], batch.segment_bytes)) break;
      ++count_;
    }
    const Segment& segment = segments_[i];
    const std::size_t skipped = i == 0 ? written_ : 0;
    add(&segment.head, sizeof segment.head, skipped);
    add(segment.send->data + segment.head.offset, segment.head.length,
        skipped - std::min(skipped, sizeof segment.head));
  }
  return used;
}

void Stream::wrote(Outbox& outbox, std::size_t bytes) noexcept {
  written_ += bytes;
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

}  // namespace gossamer::tcp
