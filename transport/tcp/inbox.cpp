#include "transport/tcp/inbox.hpp"

#include <algorithm>
#include <cstring>
#include <utility>

#include "net/spare_memory.hpp"

namespace gossamer::tcp {

void Inbox::post(std::uint64_t tag, MutableBytes buffer, Transfer& transfer) {
  Message* const message = unexpected_.take(peer_, tag);
  if (message != nullptr && (message->complete || message->size > buffer.size())) {
    const bool fits = message->size <= buffer.size();
    transfer.peer = peer_;
    if (fits && message->size > 0) std::memcpy(buffer.data(), message->own.get(), message->size);
    settle(transfer, fits ? Status::ok : Status::corrupt, fits ? message->size : 0);
    return drop(*message);
  }
  Receive& receive = receives_.take();
  receive.sender = peer_;
  receive.tag = tag;
  receive.buffer = buffer;
  begin(transfer, peer_, receive);
  ++pending_;
  if (message == nullptr) return posted_.put(receive);
  join(*message, receive);
}

Message& Inbox::new_message(const Head& head) {
  constexpr std::uint64_t kFarthest = 1 << 24;
  const bool is_known =
      is_matched(head.number) || std::ranges::find(early_, head.number, &Message::number) != early_.end();
  if (is_known || head.number - matched_ > kFarthest || head.after >= head.number) {
    fail(Status::corrupt, "a segment of message ", head.number, " after message ", matched_);
  }
  Message& message = messages_.take();
  message.sender = peer_;
  message.tag = head.tag;
  message.number = head.number;
  message.after = head.after == 0 ? 0 : head.number - head.after;
  message.size = head.size;
  arriving_.push_back(&message);
  if (is_matched(message.after)) {
    match(message);
    if (!early_.empty()) match_early_ones();
  } else {
    keep(message);
    early_.push_back(&message);
  }
  return message;
}

Message& Inbox::begin_segment(const Head& head) {
  const auto known = std::ranges::find(arriving_, head.number, &Message::number);
  Message& message = known != arriving_.end() ? **known : new_message(head);
  const bool fits = head.offset <= message.size && head.length <= message.size - head.offset &&
                    head.length <= message.size - message.begun;
  if (!fits || head.size != message.size || head.tag != message.tag) {
    fail(Status::corrupt, "a segment that does not fit its message of ", message.size, " bytes");
  }
  message.begun += head.length;
  return message;
}

void Inbox::arrived(Message& message, std::size_t length) noexcept {
  message.arrived += length;
  if (message.arrived < message.size) return;
  message.complete = true;
  ++received_.messages;
  std::erase(arriving_, &message);
  if (message.receive != nullptr) {
    finish(*message.receive, Status::ok, message.size);
    recycle(message);
  } else if (!message.waits) {
    recycle(message);
  }
}

bool Inbox::is_matched(std::uint64_t number) const noexcept {
  return number <= matched_ || (number - matched_ <= matched_beyond_.size() && matched_beyond_[number - matched_ - 1]);
}

/// Gives the message to its receive, or lets it wait for one.
void Inbox::match(Message& message) {
  if (message.number - matched_ > matched_beyond_.size()) matched_beyond_.resize(message.number - matched_);
  matched_beyond_[message.number - matched_ - 1] = true;
  for (; !matched_beyond_.empty() && matched_beyond_.front(); ++matched_) matched_beyond_.pop_front();
  if (closed_) return drop(message);
  Receive* const receive = posted_.take(peer_, message.tag);
  if (receive == nullptr) {
    keep(message);
    unexpected_.put(message);
  } else if (message.size <= receive->buffer.size()) {
    join(message, *receive);
  } else {
    finish(*receive, Status::corrupt, 0);
    drop(message);
  }
}

void Inbox::match_early_ones() {
  const auto is_due = [this](const Message* message) { return is_matched(message->after); };
  for (auto due = std::ranges::find_if(early_, is_due); due != early_.end();
       due = std::ranges::find_if(early_, is_due)) {
    Message& message = **due;
    early_.erase(due);
    match(message);
  }
}

void Inbox::keep(Message& message) {
  if (message.waits) return;
  if (const std::size_t bytes = std::max(message.size, waiting_bytes_ + message.size); bytes > kEnoughWaiting) {
    expect_spare_memory(bytes, "messages that have come before their calls");
  }
  message.own = std::make_unique_for_overwrite<std::byte[]>(message.size);
  message.target = message.own.get();
  message.waits = true;
  waiting_bytes_ += message.size + kBookkeeping;
}

/// Bytes that are still to come go to the receive's buffer directly.
void Inbox::join(Message& message, Receive& receive) noexcept {
  if (message.waits) {
    if (message.begun > 0) std::memcpy(receive.buffer.data(), message.own.get(), message.size);
    waiting_bytes_ -= message.size + kBookkeeping;
    message.waits = false;
    message.own.reset();
  }
  message.target = receive.buffer.data();
  if (message.complete) {
    finish(receive, Status::ok, message.size);
    return recycle(message);
  }
  message.receive = &receive;
  receive.message = &message;
}

/// Bytes that are still to come go nowhere.
void Inbox::drop(Message& message) noexcept {
  if (std::exchange(message.waits, false)) waiting_bytes_ -= message.size + kBookkeeping;
  message.own.reset();
  message.target = nullptr;
  message.receive = nullptr;
  if (message.complete) recycle(message);
}

void Inbox::finish(Receive& receive, Status status, std::size_t bytes) noexcept {
  Transfer* const transfer = receive.transfer;
  receives_.give_back(receive = Receive{});
  --pending_;
  if (transfer != nullptr) settle_and_notify(*transfer, status, bytes);
}

void Inbox::recycle(Message& message) noexcept {
  messages_.give_back(message = Message{});
}

void Inbox::abandon(Receive& receive) noexcept {
  receive.transfer = nullptr;
  if (receive.message != nullptr) {
    drop(*receive.message);
  } else {
    posted_.remove(receive);
  }
  finish(receive, Status::ok, 0);
}

void Inbox::fail_all(Status status) noexcept {
  for (Message* const message : std::exchange(arriving_, {})) {
    Receive* const receive = message->receive;
    if (message->waits && std::erase(early_, message) == 0) unexpected_.remove(*message);
    drop(*message);
    recycle(*message);
    if (receive != nullptr) finish(*receive, status, 0);
  }
  posted_.drain([&](Receive& failed) { finish(failed, status, 0); });
}

void Inbox::close() noexcept {
  closed_ = true;
  posted_.drain([this](Receive& abandoned) {
    abandoned.transfer = nullptr;
    finish(abandoned, Status::ok, 0);
  });
  unexpected_.drain([this](Message& unwanted) { drop(unwanted); });
  for (Message* const message : arriving_) {
    if (message->receive == nullptr) continue;
    message->receive->transfer = nullptr;
    finish(*message->receive, Status::ok, 0);
    drop(*message);
  }
}

}  // namespace gossamer::tcp
