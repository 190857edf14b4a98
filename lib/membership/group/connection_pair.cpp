#include "lib/membership/group/connection_pair.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include "net/device.hpp"
#include "net/round_trip.hpp"

namespace gossamer::group {
namespace {

bool set_congestion(const FrameStream& stream, std::string_view id) noexcept {
  return setsockopt(stream.fd(), IPPROTO_TCP, TCP_CONGESTION, id.data(), static_cast<socklen_t>(id.size())) == 0;
}

void tune(const FrameStream& stream) noexcept {
  const int unsent = 32 * 1024;  // Short frames wait behind two pieces of a long frame at most.
  setsockopt(stream.fd(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent, sizeof unsent);
  const int on = 1;  // The first repetitions of a heartbeat come without growing pauses, so a short outage ends sooner.
  setsockopt(stream.fd(), IPPROTO_TCP, TCP_THIN_LINEAR_TIMEOUTS, &on, sizeof on);
}

}  // namespace

std::vector<SocketAddress>::iterator ConnectionPair::find(const SocketAddress& address) noexcept {
  const auto is_same = [&](const SocketAddress& each) {
    return each.port() == address.port() && each.has_ip_of(address);
  };
  return std::ranges::find_if(addresses_, is_same);
}

/// A call that is under way knows only the earlier addresses. A call that has said hello may yet succeed.
void ConnectionPair::note_new_address() noexcept {
  has_new_address_ = handshake_ && handshake_->has_said_hello();
  if (!has_new_address_) handshake_.reset();
}

void ConnectionPair::introduce(const Contact& contact) {
  constexpr std::size_t kMostAddresses = 32;
  if (contact_ && out_) return;
  if (!contact_) contact_ = contact;
  for (const SocketAddress& address : contact.candidates(contact.host == self_.contact.host)) {
    if (addresses_.size() >= kMostAddresses || find(address) != addresses_.end()) continue;
    addresses_.push_back(address);
    note_new_address();
  }
}

void ConnectionPair::prefer(const SocketAddress& address) {
  if (address.length == 0) return;
  if (const auto known = find(address); known != addresses_.end()) {
    addresses_.erase(known);
  } else {
    note_new_address();
  }
  addresses_.insert(addresses_.begin(), address);
}

void ConnectionPair::note_call(const ProvenConnection& connection) {
  introduce(connection.contact);
  contact_.value().add_outer_address(peer_address(connection.stream.socket()));
  prefer(peer_address(connection.stream.socket()).with_port(connection.contact.port));
  if (handshake_ && handshake_->has_failed()) handshake_.reset();  // The way may be open again.
  was_called_ = true;
}

std::optional<ProvenConnection> ConnectionPair::dial() {
  if (addresses_.empty()) return std::nullopt;
  if (has_new_address_) note_new_address();
  if (!handshake_) handshake_.emplace(self_, other_, addresses_, Purpose::link, token());
  if (dials_small_ || has_small_packets()) handshake_->take_small_packets();
  return handshake_->step();
}

std::optional<ProvenConnection> ConnectionPair::dial_way_back(bool hears, Clock::time_point heard) {
  constexpr Seconds kHeadStart{0.25};  // of the other side, besides the round trips of its handshake
  constexpr int kRoundTrips = 4;
  if (!dials(hears)) {
    way_back_.reset();
    return std::nullopt;
  }
  if (Clock::now() - std::max(heard, out_since_) < kHeadStart + kRoundTrips * round_trip_) return std::nullopt;
  if (!way_back_) way_back_.emplace(self_, other_, std::vector{addresses_.front()}, Purpose::way_back, token());
  if (dials_small_ || has_small_packets()) way_back_->take_small_packets();
  return way_back_->step();
}

void ConnectionPair::take_incoming(ProvenConnection connection) {
  way_back_.reset();
  in_ = std::make_unique<FrameStream>(std::move(connection.stream));
  device_in_ = local_device(in_->fd());
  has_spoken_ = false;
  came_in_steps_ = self_.has_begun_steps;
  is_direct_ = connection.is_direct;
}

void ConnectionPair::take_outgoing(ProvenConnection connection) {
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
}

void ConnectionPair::reset_outgoing() noexcept {
  handshake_.reset();
  way_back_.reset();
  if (!out_) return;
  out_->guard.reset();
  reset_connection(out_->stream);
  out_.reset();
  out_since_ = Clock::now();
}

/// Beside the members' sums, BBR takes its first small share of the link for the link's rate. So a far control link
/// begins with Reno. The control link changes to BBR for good when losses would slow Reno down, or queues would delay
/// the heartbeats.
void ConnectionPair::choose_congestion() noexcept {
  if (!out_->has_reno) return;
  const std::optional<TcpCounts> counts = tcp_counts_of(out_->stream.fd());
  out_->has_reno = counts && counts->lost_packets <= 0 && !counts->meets_long_queues;
  if (!out_->has_reno) set_congestion(out_->stream, "bbr");
}

bool ConnectionPair::is_stalled() const noexcept {
  tcp_info info{};
  socklen_t length = sizeof info;
  if (out_) getsockopt(out_->stream.fd(), IPPROTO_TCP, TCP_INFO, &info, &length);
  return info.tcpi_retransmits >= 2 || info.tcpi_probes >= 2;  // It probes if the host has lost its address.
}

bool ConnectionPair::is_acknowledged_within(Seconds time) const noexcept {
  return out_ && unanswered_for(out_->stream.fd()).value_or(Clock::duration()) <= time;
}

void ConnectionPair::add_calls_to(std::vector<pollfd>& ready) const {
  if (handshake_) handshake_->add_to(ready);
  if (way_back_) way_back_->add_to(ready);
}

bool ConnectionPair::is_far() const noexcept {
  return round_trip_.count() >= kFarSeconds;
}

Clock::duration ConnectionPair::shortest_round_trip() const noexcept {
  return out_ ? round_trip_of(out_->stream.fd()) : Clock::duration();
}

bool ConnectionPair::has_small_packets() const noexcept {
  const auto is_small = [](const FrameStream* stream) { return stream != nullptr && has_small_segments(stream->fd()); };
  return is_small(outgoing()) || is_small(incoming());
}

std::vector<SocketAddress> ConnectionPair::data_addresses() const {
  if (!data_contact_.addresses.empty()) return data_contact_.candidates(false);
  if (!out_ || !has_dialled_) return {};
  return {peer_address(out_->stream.socket())};
}

}  // namespace gossamer::group
