#include "tools/simulate/mailbox.hpp"

#include <algorithm>

namespace gossamer::simulation {
namespace {

/// Removes and returns the oldest entry of that key, or returns null.
template <typename Entry>
std::shared_ptr<Entry> take_oldest(std::multimap<Mailbox::Key, std::shared_ptr<Entry>>& entries, Mailbox::Key key) {
  const auto oldest = entries.lower_bound(key);
  if (oldest == entries.end() || oldest->first != key) return nullptr;
  return std::move(entries.extract(oldest).mapped());
}

}  // namespace

std::function<void()> Mailbox::announce(Key key, Bytes data, Freight freight) {
  if (is_closed_) return [] {};
  auto message = std::make_shared<Message>();
  message->bytes = data.size();
  message->wire_bytes = freight.wire_bytes;
  const Bytes content = freight.is_copied ? data : Bytes();
  if (std::shared_ptr<Operation> receive = take_receive(key)) {
    match(*message, content, std::move(receive));
  } else {
    message->copy.assign(content.begin(), content.end());
    messages_.emplace(key, message);
  }
  return [this, sent = std::move(message)] {
    sent->has_arrived = true;
    if (sent->receive) work_on(*sent);
  };
}

void Mailbox::expect(Key key, std::shared_ptr<Operation> receive, bool sender_has_closed) {
  if (const std::shared_ptr<Message> message = take_oldest(messages_, key)) {
    const std::vector<std::byte> copy = std::move(message->copy);
    match(*message, copy, std::move(receive));
    if (message->has_arrived) work_on(*message);
    return;
  }
  receives_.emplace(key, std::move(receive));
  if (sender_has_closed) give_up_on(key.first);
}

std::shared_ptr<Operation> Mailbox::take_receive(Key key) {
  std::shared_ptr<Operation> receive = take_oldest(receives_, key);
  while (receive && receive->transfer == nullptr) receive = take_oldest(receives_, key);
  return receive;
}

void Mailbox::match(Message& message, Bytes content, std::shared_ptr<Operation> receive) noexcept {
  if (message.bytes > receive->buffer.size()) {
    receive->status = Status::corrupt;
  } else {
    std::ranges::copy(content, receive->buffer.begin());
    receive->bytes = message.bytes;
  }
  message.receive = std::move(receive);
}

void Mailbox::work_on(const Message& message) {
  station_.counts.bytes_received += message.wire_bytes;
  const double now = scheduler_.seconds();
  busy_until_ = std::max(busy_until_, now) + station_.seconds_per_byte * static_cast<double>(message.wire_bytes);
  if (busy_until_ <= now) return end(message.receive);
  scheduler_.at(busy_until_, [this, receive = message.receive] { end(receive); });
}

void Mailbox::give_up_on(int sender) {
  auto entry = receives_.lower_bound({sender, 0});
  for (; entry != receives_.end() && entry->first.first == sender; entry = receives_.erase(entry)) {
    entry->second->status = Status::peer;
    end(entry->second);
  }
}

void Mailbox::end(std::shared_ptr<Operation> operation) {
  if (is_closed_) return;
  ended_.push_back(std::move(operation));
  scheduler_.wake(rank_);
}

void Mailbox::close() noexcept {
  is_closed_ = true;
  receives_.clear();
  messages_.clear();
  ended_.clear();
}

}  // namespace gossamer::simulation
