#include "lib/membership/group/control_link.hpp"

#include <cassert>
#include <cerrno>

#include "lib/membership/group/packing.hpp"
#include "net/round_trip.hpp"

namespace gossamer::group {

// ---- Connections ---------------------------------------------------------------------------------------------------

void ControlLink::take_call(ProvenConnection connection) {
  if (has_died_) return;
  if (connection.purpose == Purpose::way_back) return take_outgoing(std::move(connection));
  pair_.note_call(connection);
  take_incoming(std::move(connection));
}

void ControlLink::take_incoming(ProvenConnection connection) {
  assert(!has_died_);
  if (pair_.incoming() != nullptr) liveness_.note_gap();
  connection.stream.accept_up_to(kLongestFrame);
  pair_.take_incoming(std::move(connection));
  ++futile_connections_;
  long_in_.clear();
  liveness_.hear(Clock::now());
}

void ControlLink::take_outgoing(ProvenConnection connection) {
  pair_.take_outgoing(std::move(connection));
  ++futile_connections_;
  if (self_.has_begun_steps) pad();
  beat();
  for (const Frame& frame : std::exchange(waiting_, {})) send(frame.kind, frame.payload);
}

void ControlLink::give_up() noexcept {
  if (can_send()) liveness_.note_gap();
  pair_.reset_outgoing();
  long_out_.clear();
  waiting_.clear();
}

// ---- Sending -------------------------------------------------------------------------------------------------------

void ControlLink::send(std::uint32_t kind, Bytes payload) {
  constexpr std::size_t kMostUnsent = 4 * kLongestFrame;  // Beyond that the other side asks, but does not read.
  FrameStream* const out = pair_.outgoing();
  if (out != nullptr) return out->unsent_bytes() > kMostUnsent ? give_up() : out->send(kind, payload);
  if (!reach()) waiting_.push_back({kind, {payload.begin(), payload.end()}});
}

void ControlLink::send_long(std::uint32_t kind, std::shared_ptr<const Blob> payload) {
  if (can_send() || !reach()) long_out_.add(kind, std::move(payload));
}

void ControlLink::pad() {
  if (can_send()) send(padding, Blob(std::min(segment_bytes_of(pair_.outgoing()->fd()), kJumboFrameBytes)));
}

void ControlLink::beat() {
  beaten_.reset();
  if (!can_send() || pair_.outgoing()->wants_write()) return;
  const auto pause = static_cast<std::uint32_t>(liveness_.allowed_pause().count());
  send(heartbeat, pack(Heartbeat{liveness_.hears(), self_.is_member, self_.is_forking, pause, self_.missed}));
  beaten_ = Clock::now();
}

void ControlLink::beat_if_due(Clock::time_point now) {
  if (!beaten_ || now - *beaten_ >= std::chrono::milliseconds(liveness_.last_heartbeat().pause_milliseconds)) beat();
}

void ControlLink::write(const std::vector<int>& ready) {
  if (has_died_) return;
  pair_.dial_small(futile_connections_ >= 2);  // Handshakes have passed, and nothing behind the padding.
  FrameStream* const out = pair_.outgoing();
  if (out == nullptr) {
    if (auto connection = pair_.dial()) take_outgoing(std::move(*connection));
    return;
  }
  if (auto way_back = pair_.dial_way_back(liveness_.hears(), liveness_.heard())) take_incoming(std::move(*way_back));
  out->flush();
  if (!long_out_.empty()) pair_.choose_congestion();
  long_out_.write(*out, pair_.is_far());
  if (!std::ranges::binary_search(ready, out->fd())) return;
  // The other side sends nothing here: whatever can be read is the connection's end.
  char byte = 0;
  if (recv(out->fd(), &byte, 1, MSG_DONTWAIT) >= 0 || (errno != EAGAIN && errno != EINTR)) give_up();
}

bool ControlLink::is_flushed() const noexcept {
  return (reach() && reach() != Reach::alive) || (can_send() && !pair_.outgoing()->wants_write());
}

// ---- Receiving -----------------------------------------------------------------------------------------------------

std::optional<Seconds> ControlLink::read(std::vector<Frame>& frames, Clock::time_point now) {
  FrameStream* const in = pair_.incoming();
  if (in == nullptr) return std::nullopt;
  const Seconds late = liveness_.lateness(now);
  std::size_t count = 0;
  bool is_over = true;
  try {
    // poll() reports what is left in the system's buffer, but not in the stream's.
    for (std::size_t bytes = 0; (count < kFramesAtOnce && bytes < kLongestFrame) || in->has_frame(); ++count) {
      std::optional<Frame> frame = in->next();
      if (!frame) break;
      bytes += frame->payload.size();
      take(std::move(*frame), frames);
      pair_.note_frames();
    }
    is_over = in->ended();
    has_died_ = pair_.proves_death();
  } catch (const Error& error) {
    if (error.status() == Status::memory) throw;  // Other errors come of bytes that no process of a group sends.
  }
  if (is_over) {
    pair_.drop_incoming();
    long_in_.clear();
    liveness_.note_gap();
  }
  if (count == 0) return std::nullopt;
  liveness_.hear(now);
  return late;
}

void ControlLink::take(Frame frame, std::vector<Frame>& frames) {
  if (frame.kind == padding) return;
  if (frame.kind == heartbeat) {
    liveness_.take(unpack<Heartbeat>(frame.payload));
  } else if (frame.kind != long_head && frame.kind != piece && frame.kind != compressed_piece) {
    frames.push_back(std::move(frame));
  } else if (std::optional<Frame> whole = long_in_.take(frame, self_)) {
    frames.push_back(std::move(*whole));
  }
}

std::vector<Reach> ControlLink::judge(Seconds patience, Clock::time_point now) {
  if (reach() == Reach::dead) return {};
  if (has_died_) {
    give_up();
    liveness_.note_death();
    return {Reach::dead};
  }
  const bool can_receive = pair_.incoming() != nullptr;
  const bool is_in_time =
      liveness_.lateness(now) <= patience || (self_.is_lenient() && pair_.is_acknowledged_within(patience));
  if (liveness_.set_hearing(pair_.is_heard() && is_in_time)) beat();
  if (liveness_.is_mutual()) futile_connections_ = 0;
  if (reach() && !liveness_.is_mutual() && pair_.is_stalled()) give_up();
  const OutgoingHandshake* const call = pair_.call();
  const Liveness::Connections connections{.can_send = can_send(),
                                          .can_receive = can_receive,
                                          .has_failed_to_call = call != nullptr && call->has_failed(),
                                          .is_refused = call != nullptr && !call->refusal().empty(),
                                          .outgoing_since = pair_.outgoing_since()};
  return liveness_.judge(connections, self_.is_lenient(), now);
}

// ---- What is due ---------------------------------------------------------------------------------------------------

void ControlLink::add_to(std::vector<pollfd>& ready) const {
  pair_.add_calls_to(ready);
  if (const FrameStream* const in = pair_.incoming()) ready.push_back({in->fd(), POLLIN, 0});
  if (const FrameStream* const out = pair_.outgoing()) {
    const bool has_more = out->wants_write() || !long_out_.empty();
    ready.push_back({out->fd(), static_cast<short>(has_more ? POLLIN | POLLOUT : POLLIN), 0});
  }
}

Clock::time_point ControlLink::due(Clock::time_point now) const noexcept {
  constexpr std::chrono::milliseconds kTurnOfDialling{50};
  const FrameStream* const in = pair_.incoming();
  if (in != nullptr && in->has_frame()) return now;  // Frames have come with the welcome of a way back.
  return !has_died_ && pair_.dials(liveness_.hears()) ? now + kTurnOfDialling : Clock::time_point::max();
}

bool ControlLink::is_due(const std::vector<int>& ready) const noexcept {
  const auto is_ready = [&](const FrameStream* stream) {
    return stream != nullptr && std::ranges::binary_search(ready, stream->fd());
  };
  return !can_send() || due({}) != Clock::time_point::max() || is_ready(pair_.outgoing()) || is_ready(pair_.incoming());
}

}  // namespace gossamer::group
