#include "lib/membership/group/control_inboxes.hpp"

namespace gossamer::group {
namespace {

constexpr std::uint32_t kControlFrame = ControlLink::kFirstKind + 1;

struct ControlHead {
  std::uint64_t session;
  std::uint64_t kind;
};

void end_inbox(ControlInboxes::Inbox& inbox, int reason) noexcept {
  if (!inbox.end) inbox.end = reason;
  if (inbox.event != nullptr) inbox.event->raise();
}

}  // namespace

std::uint64_t ControlInboxes::open() {
  return sessions_.try_emplace(++opened_).first->first;
}

void ControlInboxes::send(ControlLink& link, std::uint64_t session, std::uint32_t kind, Bytes payload) {
  link.send(kControlFrame, blob_with(ControlHead{session, kind}, payload));
}

void ControlInboxes::take(NodeId from, const Frame& frame) {
  if (frame.kind != kControlFrame || frame.payload.size() < sizeof(ControlHead)) return;
  ByteReader reader(frame.payload);
  const auto head = reader.get<ControlHead>();
  const auto session = sessions_.find(head.session);
  if (session == sessions_.end()) return;
  Inbox& inbox = session->second.inboxes[from];
  if (inbox.end) return;
  if (head.kind == kClosing) return end_inbox(inbox, 0);
  inbox.bytes = (inbox.frames.empty() ? 0 : inbox.bytes) + sizeof frame + frame.payload.size();
  if (inbox.bytes > ControlLink::kLongestFrame) return end_inbox(inbox, ENOBUFS);
  const Bytes payload = reader.take(reader.remaining());
  inbox.frames.push_back({static_cast<std::uint32_t>(head.kind), {payload.begin(), payload.end()}});
  if (inbox.event != nullptr) inbox.event->raise();
}

void ControlInboxes::notice(NodeId other, std::optional<int> end) noexcept {
  for (auto& [number, session] : sessions_) {
    session.links_changed.raise();
    const auto inbox = session.inboxes.find(other);
    if (end && inbox != session.inboxes.end()) end_inbox(inbox->second, *end);
  }
}

void ControlInboxes::end_all() noexcept {
  for (auto& [number, session] : sessions_) {
    for (auto& [other, inbox] : session.inboxes) end_inbox(inbox, ECONNABORTED);
  }
}

}  // namespace gossamer::group
