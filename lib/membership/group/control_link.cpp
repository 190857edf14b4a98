#include "lib/membership/group/control_link.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include <cerrno>
#include <string_view>

#include "base/byte_planes.hpp"
#include "net/device.hpp"
#include "net/round_trip.hpp"
#include "net/spare_memory.hpp"

namespace gossamer::group {
namespace {

/// A long frame travels as a LongHead, and then as pieces.
enum LinkFrame : std::uint32_t { sign_of_life = 1, piece = 2, long_head = 3, compressed_piece = 4 };

struct LongHead {
  std::uint64_t kind;
  std::uint64_t bytes;
};

struct Life {
  bool hears = false;
  bool is_member = false;
  bool is_forking = false;
  std::uint32_t pause_milliseconds = 0;  // which the receiver may make
  NodeIds missed;
};

auto fields(Life& life) {
  return std::tie(life.hears, life.is_member, life.is_forking, life.pause_milliseconds, life.missed);
}

constexpr std::size_t kPieceBytes = 16 * 1024;
constexpr std::size_t kPiecesAtOnce = 256;  // before other control links have their turn
constexpr std::size_t kMostUnsent = 4 * ControlLink::kLongestFrame;

tcp_info info_of(const FrameStream& stream) noexcept {
  tcp_info info{};
  socklen_t length = sizeof info;
  getsockopt(stream.fd(), IPPROTO_TCP, TCP_INFO, &info, &length);
  return info;
}

bool set_congestion(const FrameStream& stream, std::string_view id) noexcept {
  return setsockopt(stream.fd(), IPPROTO_TCP, TCP_CONGESTION, id.data(), static_cast<socklen_t>(id.size())) == 0;
}

void tune(const FrameStream& stream) noexcept {
  const int unsent = 2 * kPieceBytes;  // short frames wait behind no more
  setsockopt(stream.fd(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent, sizeof unsent);
  const int on = 1;  // The first repetitions of a heartbeat come without growing pauses, so a short outage ends sooner.
  setsockopt(stream.fd(), IPPROTO_TCP, TCP_THIN_LINEAR_TIMEOUTS, &on, sizeof on);
}

}  // namespace

// ---- Connections ---------------------------------------------------------------------------------------------------

std::vector<SocketAddress>::iterator ControlLink::find(const SocketAddress& address) noexcept {
  const auto is_same = [&](const SocketAddress& each) {
    return each.port() == address.port() && each.has_ip_of(address);
  };
  return std::ranges::find_if(addresses_, is_same);
}

/// A call that is under way knows only the earlier addresses.
void ControlLink::note_new_address() noexcept {
  if (handshake_ && !handshake_->has_said_hello()) handshake_.reset();
}

void ControlLink::introduce(const Contact& contact) {
  constexpr std::size_t kMostAddresses = 32;
  if (contact_ && out_) return;
  if (!contact_) contact_ = contact;
  for (const SocketAddress& address : contact.candidates(contact.host == self_.contact.host)) {
    if (addresses_.size() >= kMostAddresses || find(address) != addresses_.end()) continue;
    addresses_.push_back(address);
    note_new_address();
  }
}

void ControlLink::prefer(const SocketAddress& address) {
  if (address.length == 0) return;
  if (const auto known = find(address); known != addresses_.end()) {
    addresses_.erase(known);
  } else {
    note_new_address();
  }
  addresses_.insert(addresses_.begin(), address);
}

void ControlLink::take_call(ProvenConnection connection) {
  if (has_died_) return;
  introduce(connection.contact);
  if (connection.purpose == Purpose::way_back) return take_outgoing(std::move(connection));
  contact_.value().add_outer_address(peer_address(connection.stream.socket()));
  prefer(peer_address(connection.stream.socket()).with_port(connection.contact.port));
  if (handshake_ && handshake_->has_failed()) handshake_.reset();  // the way may be open again
  was_called_ = true;
  take_incoming(std::move(connection));
}

bool ControlLink::needs_way_back() noexcept {
  return !has_died_ && !out_ && !(handshake_ && handshake_->has_said_hello());
}

void ControlLink::take_incoming(ProvenConnection connection) {
  way_back_.reset();
  has_gap_ |= in_.has_value();
  in_ = std::move(connection.stream);
  in_->accept_up_to(kLongestFrame);
  device_in_ = local_device(in_->fd());
  has_spoken_ = false;
  is_direct_ = connection.is_direct;
  long_in_ = {};
  heard_ = Clock::now();
}

void ControlLink::take_outgoing(ProvenConnection connection) {
  handshake_.reset();
  introduce(connection.contact);
  contact_.value().add_outer_address(peer_address(connection.stream.socket()));
  data_contact_ = connection.data_contact;
  has_dialled_ = connection.purpose == Purpose::link;
  if (has_dialled_) prefer(peer_address(connection.stream.socket()));
  out_since_ = Clock::now();
  out_ = std::make_unique<Outgoing>(std::move(connection.stream));
  tune(out_->stream);
  round_trip_ = round_trip_of(out_->stream.fd());
  // Where BBR is refused, the system's choice stays.
  out_->has_reno = set_congestion(out_->stream, "bbr") && is_far() && set_congestion(out_->stream, "reno");
  device_out_ = local_device(out_->stream.fd());
  beat();
  for (const Frame& frame : std::exchange(waiting_, {})) send(frame.kind, frame.payload);
}

void ControlLink::give_up() noexcept {
  handshake_.reset();
  way_back_.reset();
  long_out_.clear();
  waiting_.clear();
  if (!out_) return;
  out_->guard.reset();
  reset_connection(out_->stream);
  out_.reset();
  out_since_ = Clock::now();
  has_gap_ = true;
}

void ControlLink::dial() {
  if (has_died_ || addresses_.empty()) return;
  if (!handshake_) handshake_.emplace(self_, other_, addresses_, Purpose::link, token());
  if (std::optional<ProvenConnection> connection = handshake_->step()) take_outgoing(std::move(*connection));
}

void ControlLink::dial_way_back() {
  constexpr Seconds kHeadStart{0.25};  // of the other side, besides the round trips of its handshake
  constexpr int kRoundTrips = 4;
  if (hears_ || was_called_ || !has_dialled_) return way_back_.reset();
  if (Clock::now() - std::max(heard_, out_since_) < kHeadStart + kRoundTrips * round_trip_) return;
  if (!way_back_) way_back_.emplace(self_, other_, std::vector{addresses_.front()}, Purpose::way_back, token());
  if (std::optional<ProvenConnection> connection = way_back_->step()) take_incoming(std::move(*connection));
}

bool ControlLink::is_far() const noexcept {
  return round_trip_.count() >= kFarSeconds;
}

Clock::duration ControlLink::shortest_round_trip() const noexcept {
  return out_ ? round_trip_of(out_->stream.fd()) : Clock::duration();
}

std::vector<SocketAddress> ControlLink::data_addresses() const {
  if (!data_contact_.addresses.empty()) return data_contact_.candidates(false);
  if (!out_ || !has_dialled_) return {};
  return {peer_address(out_->stream.socket())};
}

// ---- Sending -------------------------------------------------------------------------------------------------------

void ControlLink::send(std::uint32_t kind, Bytes payload) {
  if (out_ && out_->stream.unsent_bytes() > kMostUnsent) return give_up();  // The other side asks, but does not read.
  if (out_) return out_->stream.send(kind, payload);
  if (!reach_) waiting_.push_back({kind, {payload.begin(), payload.end()}});
}

void ControlLink::send_long(std::uint32_t kind, std::shared_ptr<const Blob> payload) {
  if (!out_ && reach_) return;
  long_out_.push_back({kind, std::move(payload)});
}

void ControlLink::drop_waiting_long() noexcept {
  std::erase_if(long_out_, [](const LongFrame& frame) { return frame.sent == 0; });
}

void ControlLink::beat() {
  beaten_.reset();
  if (!out_ || out_->stream.wants_write()) return;
  const auto pause = static_cast<std::uint32_t>(other_pause_.count());
  send(sign_of_life, pack(Life{hears_, self_.is_member, self_.is_forking, pause, self_.missed}));
  beaten_ = Clock::now();
}

void ControlLink::beat_if_due(Clock::time_point now) {
  if (!beaten_ || now - *beaten_ >= own_pause_) beat();
}

void ControlLink::allow_pause(std::chrono::milliseconds pause, Clock::time_point now) {
  if (pause == other_pause_) return;
  pause_cut_ = std::min(now, std::max(heard_ + other_pause_, pause_cut_));
  other_pause_ = pause;
  beat();
}

void ControlLink::write(const std::vector<int>& ready) {
  if (!out_) return dial();
  dial_way_back();
  out_->stream.flush();
  write_long();
  if (!std::ranges::binary_search(ready, out_->stream.fd())) return;
  // The other side sends nothing here: whatever can be read is the connection's end.
  char byte = 0;
  if (recv(out_->stream.fd(), &byte, 1, MSG_DONTWAIT) >= 0 || (errno != EAGAIN && errno != EINTR)) give_up();
}

/// Beside the members' sums, BBR takes its first small share of the link for the link's rate. So a far control link
/// begins with Reno. The control link changes to BBR for good when losses would slow Reno down, or queues would delay
/// the heartbeats.
void ControlLink::choose_congestion() noexcept {
  if (!out_->has_reno) return;
  const std::optional<TcpCounts> counts = tcp_counts_of(out_->stream.fd());
  out_->has_reno = counts && counts->lost_packets <= 0 && !counts->meets_long_queues;
  if (!out_->has_reno) set_congestion(out_->stream, "bbr");
}

void ControlLink::write_long() {
  if (!long_out_.empty()) choose_congestion();
  const std::size_t most = is_far() ? kPiecesAtOnce / 8 : kPiecesAtOnce;  // The compression takes time.
  for (std::size_t i = 0; i < most && !long_out_.empty() && !out_->stream.wants_write(); ++i) {
    LongFrame& frame = long_out_.front();
    const std::size_t bytes = std::min(kPieceBytes, frame.payload->size() - frame.sent);
    if (frame.sent == 0) send(long_head, bytes_in(LongHead{frame.kind, frame.payload->size()}));
    send_piece(Bytes(*frame.payload).subspan(frame.sent, bytes));
    frame.sent += bytes;
    if (frame.sent == frame.payload->size()) long_out_.pop_front();
  }
}

/// Links between near hosts may be faster than the compression.
void ControlLink::send_piece(Bytes bytes) {
  if (!is_far()) return send(piece, bytes);
  const Blob shorter = byte_planes::encode(bytes);
  shorter.size() < bytes.size() ? send(compressed_piece, shorter) : send(piece, bytes);
}

bool ControlLink::is_flushed() const noexcept {
  if (reach_ && reach_ != Reach::alive) return true;
  return out_ && !out_->stream.wants_write();
}

// ---- Receiving -----------------------------------------------------------------------------------------------------

std::optional<Seconds> ControlLink::read(std::vector<Frame>& frames, Clock::time_point now) {
  if (!in_) return std::nullopt;
  const Seconds late = lateness(now);
  std::size_t count = 0;
  std::size_t bytes = 0;
  bool is_over = false;
  try {
    // poll() reports what is left in the system's buffer, but not in the stream's.
    while ((count < kPiecesAtOnce && bytes < kLongestFrame) || in_->has_frame()) {
      std::optional<Frame> frame = in_->next();
      if (!frame) break;
      bytes += frame->payload.size();
      take(std::move(*frame), frames);
      ++count;
    }
    is_over = in_->ended();
    has_spoken_ |= count > 0;
    has_died_ = is_over && in_->end_reason() == 0 && has_spoken_ && is_direct_ && self_.trusts_closes;
  } catch (const Error& error) {
    if (error.status() == Status::memory) throw;
    is_over = true;  // bytes that no process of a group sends
  }
  if (is_over) {
    in_.reset();
    long_in_ = {};
    has_gap_ = true;
  }
  if (count == 0) return std::nullopt;
  heard_ = now;
  return late;
}

void ControlLink::take(Frame frame, std::vector<Frame>& frames) {
  if (frame.kind == sign_of_life) {
    auto life = unpack<Life>(frame.payload);
    is_heard_ = life.hears;
    says_member_ = life.is_member;
    says_forking_ = life.is_forking;
    own_pause_ = std::chrono::milliseconds(life.pause_milliseconds);
    missed_ = std::move(life.missed);
  } else if (frame.kind == long_head) {
    begin_long(frame.payload);
  } else if (frame.kind == piece) {
    take_piece(frame.payload, frames);
  } else if (frame.kind == compressed_piece) {
    take_piece(byte_planes::decode(frame.payload), frames);
  } else {
    frames.push_back(std::move(frame));
  }
}

void ControlLink::begin_long(Bytes head) {
  const auto [kind, bytes] = ByteReader(head).get<LongHead>();
  if (!self_.is_member) expect_spare_memory(bytes - std::min(bytes, self_.kept_bytes), "a member's share");
  long_in_ = {{static_cast<std::uint32_t>(kind), {}}, bytes};
}

void ControlLink::take_piece(Bytes bytes, std::vector<Frame>& frames) {
  if (bytes.size() > long_in_.lacking) fail(Status::corrupt, "a piece beyond the end of its frame");
  Blob& payload = long_in_.frame.payload;
  if (!self_.is_member) {
    payload.reserve(payload.size() + long_in_.lacking);
    payload.insert(payload.end(), bytes.begin(), bytes.end());
  }
  long_bytes_ += bytes.size();
  long_in_.lacking -= bytes.size();
  if (long_in_.lacking > 0) return;
  Frame whole = std::exchange(long_in_, {}).frame;
  if (!self_.is_member) frames.push_back(std::move(whole));
}

// ---- Whether the other process is there ----------------------------------------------------------------------------

Seconds ControlLink::lateness(Clock::time_point now) const noexcept {
  constexpr std::chrono::milliseconds kLongestFork{10'000};  // A fork takes 10 to 20 ms for each GB of small pages.
  return now - std::max(heard_ + (says_forking_ ? kLongestFork : other_pause_), pause_cut_);
}

void ControlLink::excuse(Clock::duration absence) noexcept {
  pause_cut_ = std::min(pause_cut_ + absence, Clock::now());
  heard_ = std::min(heard_ + absence, Clock::now());
  begun_ += absence;
}

/// Whether the system has sent the same packet in vain several times. It would wait twice as long each time, also after
/// the way is open again.
bool ControlLink::is_stalled() const noexcept {
  return out_ && info_of(out_->stream).tcpi_retransmits >= 2;
}

/// The kernel of a stopped process goes on acknowledging heartbeats, or the probes of its full buffer.
bool ControlLink::is_only_stopped(Seconds patience) const noexcept {
  if (!out_) return false;
  return unanswered_for(out_->stream.fd()).value_or(Clock::duration()) <= patience;
}

std::vector<Reach> ControlLink::judge(Seconds patience, Clock::time_point now) {
  constexpr Seconds kFirstConnections{3};
  constexpr Seconds kFirstCall{1};
  constexpr Seconds kLastFrames{1};
  if (reach_ == Reach::dead) return {};
  if (has_died_) {
    give_up();
    reach_ = Reach::dead;
    return {Reach::dead};
  }
  const bool hears = in_ && (lateness(now) <= patience || (self_.is_lenient() && is_only_stopped(patience)));
  if (std::exchange(hears_, hears) != hears) beat();
  if ((!hears_ || !is_heard_) && reach_ && is_stalled()) give_up();
  // The end of one connection may overtake a Leave on the other.
  if (self_.is_lenient() && reach_ == Reach::alive && !out_ && hears_ && now - out_since_ < kLastFrames) return {};
  const bool is_up = out_ && hears_ && is_heard_;
  // A process that cannot be called may yet call, and offer a way back.
  const bool is_hopeless =
      handshake_ && handshake_->has_failed() && (!refusal().empty() || (!in_ && now - begun_ > kFirstCall));
  const bool is_down = !is_up && (reach_ || now - begun_ > kFirstConnections || is_hopeless);
  std::vector<Reach> changes;
  if ((std::exchange(has_gap_, false) || is_down) && reach_ != Reach::lost) {
    changes.push_back(*(reach_ = Reach::lost));
  }
  if (is_up && reach_ != Reach::alive) changes.push_back(*(reach_ = Reach::alive));
  return changes;
}

void ControlLink::add_to(std::vector<pollfd>& ready) const {
  if (handshake_) handshake_->add_to(ready);
  if (way_back_) way_back_->add_to(ready);
  if (in_) ready.push_back({in_->fd(), POLLIN, 0});
  if (!out_) return;
  const bool has_more = out_->stream.wants_write() || !long_out_.empty();
  ready.push_back({out_->stream.fd(), static_cast<short>(has_more ? POLLIN | POLLOUT : POLLIN), 0});
}

Clock::time_point ControlLink::due(Clock::time_point now) const noexcept {
  constexpr std::chrono::milliseconds kTurnOfDialling{50};
  if (in_ && in_->has_frame()) return now;  // Frames have come with the welcome of a way back.
  const bool dials = out_ ? has_dialled_ && !hears_ && !was_called_ : !has_died_ && !addresses_.empty();
  return dials ? now + kTurnOfDialling : Clock::time_point::max();
}

bool ControlLink::is_due(const std::vector<int>& ready) const noexcept {
  return !out_ || due({}) != Clock::time_point::max() || std::ranges::binary_search(ready, out_->stream.fd()) ||
         (in_ && std::ranges::binary_search(ready, in_->fd()));
}

}  // namespace gossamer::group
