#include "transport/tcp/outbox.hpp"

#include <algorithm>
#include <limits>
#include <new>

namespace gossamer::tcp {

Send& Outbox::post(std::uint64_t tag, Bytes data, Bytes tail, Transfer& transfer) {
  Send& send = pool_.take();
  send.is_send = true;
  send.tag = tag;
  send.data = data;
  send.tail = tail;
  send.size = data.size() + tail.size();
  send.previous = last_;
  (last_ != nullptr ? last_->next : first_) = &send;
  last_ = &send;
  if (next_ == nullptr) next_ = &send;
  begin(transfer, peer_, send);
  return send;
}

bool Outbox::take(Segment& segment, std::size_t most) noexcept {
  if (next_ == nullptr) return false;
  Send& send = *next_;
  if (send.number == 0) {
    send.number = ++messages_;
    std::uint64_t& last = last_of_tag_[send.tag * 0x9E3779B97F4A7C15ULL >> 56];
    const std::uint64_t distance = last == 0 ? 0 : send.number - last;
    // A message that far back has been matched: the peer would have run out of memory.
    send.after = distance > std::numeric_limits<std::uint32_t>::max() ? 0 : static_cast<std::uint32_t>(distance);
    last = send.number;
  }
  const std::size_t length = std::min(send.size - send.begun, most);
  segment.head = {send.tag, send.number, send.size, send.begun, static_cast<std::uint32_t>(length), send.after};
  segment.send = &send;
  send.begun += length;
  if (send.begun == send.size) next_ = send.next;
  return true;
}

void Outbox::wrote(const Segment& segment) noexcept {
  Send& send = *segment.send;
  send.written += segment.head.length;
  if (send.written == send.size) finish(send, Status::ok);
}

void Outbox::finish(Send& send, Status status) noexcept {
  if (next_ == &send) next_ = send.next;
  (send.previous != nullptr ? send.previous->next : first_) = send.next;
  (send.next != nullptr ? send.next->previous : last_) = send.previous;
  Transfer* const transfer = send.transfer;
  const bool posted = send.posted;
  const std::size_t size = status == Status::ok ? send.size : 0;
  pool_.give_back(send = Send{});
  if (transfer == nullptr) return;
  if (posted) {
    settle_and_notify(*transfer, status, size);
  } else {
    settle(*transfer, status, size);
  }
}

bool Outbox::abandon(Send& send) noexcept {
  send.transfer = nullptr;
  if (send.number == 0) {
    finish(send, Status::ok);
    return true;
  }
  send.copy.reset(new (std::nothrow) std::byte[send.size]);
  if (send.copy == nullptr) return false;
  std::ranges::copy(send.tail, std::ranges::copy(send.data, send.copy.get()).out);
  send.data = {send.copy.get(), send.size};
  send.tail = {};
  return true;
}

void Outbox::fail_all(Status status) noexcept {
  while (first_ != nullptr) finish(*first_, status);
}

void Outbox::forget_transfers() noexcept {
  for (Send* send = first_; send != nullptr; send = send->next) send->transfer = nullptr;
}

}  // namespace gossamer::tcp
