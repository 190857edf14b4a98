#include "transport/tcp/endpoint.hpp"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cmath>

#include "base/log.hpp"
#include "net/device.hpp"
#include "net/open_files.hpp"
#include "transport/tcp/handshake.hpp"
#include "transport/tcp/stream_pool.hpp"

namespace gossamer::tcp {
namespace {

constexpr std::uint32_t kReadable = EPOLLIN;
constexpr std::uint32_t kWritable = EPOLLOUT;
constexpr std::uint64_t kHandshake = ~std::uint64_t{0};  // This is the key of the handshakes' descriptors.
constexpr double kLongestStallSeconds = 10;

/// One stream takes messages whole, but for the longest.
constexpr Batch kNear = {std::size_t{1} << 20, std::size_t{1} << 20};
/// Of several each takes what fits into the first ten packets of a connection, so that a message goes out by all.
constexpr Batch kFar = {14000, 14000};

/// What a stream cannot send yet is left for others that can. Bursts to several peers then take turns, too, which keeps
/// the queues short.
void limit_unsent(const Stream& stream, bool is_limited = true) noexcept {
  const int bytes = is_limited ? 32 << 10 : 0;
  setsockopt(stream.fd(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof bytes);
}

std::unique_ptr<StreamSource> source_for(const EndpointContext& context, const Settings& settings) {
  if (!context.streams) return std::make_unique<Handshakes>(context, settings.ports, settings.devices);
  if (settings.devices != context.devices) expect_addresses(contact_on(settings.devices, 0), settings.devices);
  return context.streams->lease();
}

}  // namespace

TcpEndpoint::TcpEndpoint(const Options& options, const EndpointContext& context)
    : rank_(context.rank),
      settings_(options, context),
      tls_seconds_(context.tls_seconds),
      longest_stall_(std::min(context.timeout_seconds / 3, kLongestStallSeconds)),
      events_(::epoll_create1(EPOLL_CLOEXEC)),
      source_(source_for(context, settings_)),
      peers_(static_cast<std::size_t>(context.size)) {
  if (context.call_timeout_seconds > context.timeout_seconds) fatal_stall_.emplace(context.timeout_seconds);
  if (!events_.valid()) fail(Status::system, "transport tcp: no descriptor for events: ", errno_text(errno));
  for (const pollfd& each : source_->waits_for()) watch(each.fd, kReadable, kHandshake);
}

TcpEndpoint::Peer& TcpEndpoint::peer_at(int rank) {
  std::unique_ptr<Peer>& peer = peers_.at(static_cast<std::size_t>(rank));
  if (peer == nullptr) peer = std::make_unique<Peer>(rank);
  return *peer;
}

TcpEndpoint::Peer& TcpEndpoint::connected_peer(int rank) {
  const auto index = static_cast<std::size_t>(rank);
  if (index >= peers_.size() || peers_[index] == nullptr || !peers_[index]->connected) {
    fail(Status::internal, "transport tcp: rank ", rank_, " is not connected to rank ", rank);
  }
  return *peers_[index];
}

// ---- Connections ---------------------------------------------------------------------------------------------------

void TcpEndpoint::connect(int peer, Bytes address, bool same_host) {
  // All peers so far may be far away, and have their further connections yet to come.
  const std::size_t peers = connected_ + 1;
  make_room_for_files(1, "a connection of transport tcp", peers * settings_.connections_for(same_host ? 0 : 1, peers));
  source_->connect(peer, address, same_host);
  {
    const std::lock_guard lock(description_mutex_);
    Peer& to = peer_at(peer);
    to.connected = true;
    to.same_host = same_host;
  }
  ++connected_;
  meet();
}

/// Goes on with connections that are yet to be made.
bool TcpEndpoint::meet() {
  std::vector<StreamSource::Arrival> arrivals = source_->step();
  for (StreamSource::Arrival& arrival : arrivals) add_stream(std::move(arrival));
  for (const pollfd& each : source_->waits_for()) {
    watch(each.fd, (each.events & POLLOUT) != 0 ? kWritable : kReadable, kHandshake);
  }
  return !arrivals.empty();
}

void TcpEndpoint::add_stream(StreamSource::Arrival arrival) {
  const std::lock_guard lock(description_mutex_);
  Peer& peer = peer_at(arrival.rank);
  if (!arrival.stream) {
    if (arrival.is_first_outgoing) {
      peer.no_route = arrival.no_route;
    } else {
      ++peer.unawaited;
      if (peer.streams.empty() || !peer.has_left()) return;  // Those that there are will do.
    }
    peer.broken = any_broken_ = true;
    return;
  }
  Stream& stream = *peer.streams.emplace_back(std::move(arrival.stream));
  if (peer.failed) return stream.close();
  if (!std::exchange(stream.has_settings, true) && settings_.apply(stream.socket())) stream.bursts.emplace();
  if (arrival.is_first_outgoing) {
    peer.dialled = 1;
    peer.most_dialled = settings_.connections_for(round_trip_seconds(stream.socket()), connected_);
    dial_for(peer, 0);
  }
  if (peer.streams.size() == 2) limit_unsent(*peer.streams.front());
  if (peer.streams.size() >= 2) limit_unsent(stream);
  try {
    stream.absorb_unread(peer.in);
  } catch (const std::exception& error) {
    refuse(peer, error);
  }
  flush(peer);
}

/// Under connections=auto further connections come with the traffic. A handshake by TLS takes milliseconds of a core,
/// and many neighbours only get headers. Short bursts without losses are fastest on a single connection.
void TcpEndpoint::dial_for(Peer& peer, std::size_t bytes) {
  constexpr std::uint64_t kBytesForEach = 64 << 10;
  peer.posted_bytes += bytes;
  for (; peer.dialled < peer.most_dialled; ++peer.dialled) {
    if (settings_.connections == 0 && peer.posted_bytes < peer.dialled * kBytesForEach) return;
    const std::optional<Bursts>& bursts = peer.streams.front()->bursts;
    const bool needs_one = bursts && bursts->are_harmless() && peer.posted_bytes <= 2 * Bursts::kLongestBurst;
    if (settings_.connections == 0 && needs_one) return;
    // The traffic may have shown a shorter round trip than the handshake has, which met those of all other ranks.
    const Fd& first = peer.streams.front()->socket();
    peer.most_dialled = settings_.connections_for(round_trip_seconds(first), connected_);
    if (peer.dialled >= peer.most_dialled) return;
    if (!source_->connect_again(peer.rank, first)) ++peer.unawaited;
  }
}

// ---- Messages ------------------------------------------------------------------------------------------------------

/// All connections to a peer take the same way, so a loss on any of them counts.
void TcpEndpoint::begin_burst(Peer& peer, std::size_t bytes) noexcept {
  const auto is_unharmed = [](const auto& stream) { return stream->bursts && stream->bursts->are_harmless(); };
  for (const auto& stream : peer.streams) {
    std::optional<Bursts>& bursts = stream->bursts;
    if (!bursts || !bursts->is_due(bytes, Clock::now())) continue;
    const std::optional<TcpCounts> counts = tcp_counts_of(stream->fd());
    if (!counts) {
      bursts.reset();
      continue;
    }
    if (bursts->should_restart(*counts, bytes, peer.streams.size(), Clock::now()) &&
        std::ranges::all_of(peer.streams, is_unharmed)) {
      restart_bbr(stream->socket());
      if (peer.dialled <= 1) peer.posted_bytes = 0;
    }
    if (peer.streams.size() == 1) limit_unsent(*stream, bursts->are_harmless());
  }
}

void TcpEndpoint::send(int peer, std::uint64_t tag, Bytes data, Transfer& transfer) {
  post_send(peer, tag, data, {}, transfer);
}

void TcpEndpoint::send_with_tail(int peer, std::uint64_t tag, MutableBytes message, Bytes tail, Transfer& transfer) {
  post_send(peer, tag, message.first(message.size() - tail.size()), tail, transfer);
}

void TcpEndpoint::post_send(int peer, std::uint64_t tag, Bytes data, Bytes tail, Transfer& transfer) {
  Peer& to = connected_peer(peer);
  if (to.failed) {
    transfer.peer = peer;
    return settle(transfer, Status::peer, 0);
  }
  begin_burst(to, data.size() + tail.size());
  dial_for(to, data.size() + tail.size());
  activate(to);
  Send& send = to.out.post(tag, data, tail, transfer);
  if (to.awaits_flush || transfer.may_wait) {
    if (!std::exchange(to.awaits_flush, true)) to_flush_.push_back(&to);
  } else {
    flush(to);  // completes no other send: all streams that have one to complete are blocked
  }
  if (transfer.state == Transfer::State::pending) send.posted = true;
}

void TcpEndpoint::receive(int peer, std::uint64_t tag, MutableBytes buffer, Transfer& transfer) {
  Peer& from = connected_peer(peer);
  dial_for(from, buffer.size());
  activate(from);
  const bool was_full = from.in.is_full();
  from.in.post(tag, buffer, transfer);
  if (from.failed && transfer.state == Transfer::State::pending) {
    from.in.abandon(*static_cast<Receive*>(static_cast<Operation*>(transfer.handle)));
    return settle(transfer, Status::peer, 0);
  }
  if (was_full && !from.failed) watch(from);
}

void TcpEndpoint::abandon(Transfer& transfer) noexcept {
  if (transfer.state != Transfer::State::pending || halted_) return;
  Peer& peer = *peers_[static_cast<std::size_t>(transfer.peer)];
  auto* const operation = static_cast<Operation*>(transfer.handle);
  transfer.handle = nullptr;
  if (!operation->is_send) return peer.in.abandon(*static_cast<Receive*>(operation));
  if (peer.out.abandon(*static_cast<Send*>(operation))) return;
  for (const auto& stream : peer.streams) close(*stream);
  peer.broken = any_broken_ = true;
}

/// A send is done when the system has its bytes. So no transfer need fail when a connection loses those bytes.
std::optional<int> TcpEndpoint::take_lost_peer() noexcept {
  for (std::size_t rank = 0; any_lost_ && rank < peers_.size(); ++rank) {
    if (peers_[rank] != nullptr && std::exchange(peers_[rank]->is_lost, false)) return peers_[rank]->rank;
  }
  any_lost_ = false;
  return std::nullopt;
}

Received TcpEndpoint::received_from(int peer) const noexcept {
  const auto index = static_cast<std::size_t>(peer);
  return index < peers_.size() && peers_[index] != nullptr ? peers_[index]->in.received() : Received();
}

void TcpEndpoint::activate(Peer& peer) {
  if (!peer.is_active) active_.push_back(&peer);
  peer.is_active = true;
}

/// Returns the peer if all pending transfers are receives from a single stream, as in a step of a ring.
TcpEndpoint::Peer* TcpEndpoint::only_sender() noexcept {
  std::erase_if(active_, [](Peer* peer) {
    peer->is_active = peer->in.has_receives() || !peer->out.empty();
    return !peer->is_active;
  });
  if (active_.size() != 1 || source_->is_connecting()) return nullptr;
  Peer& peer = *active_.front();
  const bool has_one_stream = !peer.failed && peer.streams.size() == 1 && !peer.streams.front()->has_ended();
  return has_one_stream && peer.out.empty() ? &peer : nullptr;
}

/// A read without epoll gets a message one system call sooner. Some turns still ask epoll, for all other events.
bool TcpEndpoint::progress() {
  constexpr unsigned kDirectReadsInARow = 15;
  bool moved = flush_waiting();
  if (Peer* const sender = only_sender(); sender != nullptr && direct_reads_ > 0) {
    --direct_reads_;
    moved |= read(*sender, *sender->streams.front());
  } else {
    direct_reads_ = kDirectReadsInARow;
    moved |= serve_events();
  }
  if (any_broken_) {
    fail_broken();
    moved = true;
  }
  if (!moved) check_stalls();
  return moved;
}

bool TcpEndpoint::arm() {
  direct_reads_ = 0;  // Any event ends the sleep.
  return !any_broken_ && to_flush_.empty();
}

bool TcpEndpoint::serve_events() {
  bool moved = false;
  std::array<epoll_event, 16> events;
  const int count = ::epoll_wait(events_.get(), events.data(), static_cast<int>(events.size()), 0);
  bool has_handshakes = source_->is_connecting();
  for (int i = 0; i < count; ++i) {
    const epoll_event& event = events[static_cast<std::size_t>(i)];
    if (event.data.u64 == kHandshake) {
      has_handshakes = true;
      continue;
    }
    Peer& peer = *peers_[event.data.u64 >> 32];
    if (!peer.failed) moved |= serve(peer, *peer.streams[event.data.u64 & 0xFFFFFFFF], event.events);
  }
  if (has_handshakes) moved |= meet();
  return moved;
}

/// A router or a firewall that has forgotten a connection may drop its packets without a word. TCP would repeat them
/// for a quarter of an hour. TCP_USER_TIMEOUT is no cure, since it also ends connections to a rank that computes.
void TcpEndpoint::check_stalls() {
  constexpr std::chrono::milliseconds kInterval{250};
  const Clock::time_point now = Clock::now();
  if (now < next_stall_check_) return;
  next_stall_check_ = now + kInterval;
  for (const auto& peer : peers_) {
    if (peer == nullptr || peer->failed) continue;
    Clock::duration stall{};
    for (const auto& stream : peer->streams) stall = std::max(stall, stream->stall(now));
    if (stall > longest_stall_) source_->note_stall(peer->rank, stall);
    if (stall > 2 * longest_stall_ && !std::exchange(has_named_stall_, true)) {
      Log(rank_).error("the host of rank ", peer->rank, " has taken no packet of a data connection for ",
                       std::lround(Seconds(stall).count()), " s. If that host runs, check the MTU on the way: ",
                       "net.ipv4.tcp_mtu_probing=1 lets Linux find packets that pass");
    }
    if (fatal_stall_ && stall > *fatal_stall_) {
      refuse(*peer, Error(Status::peer, sentence("its host has taken no packet for ", fatal_stall_->count(), " s")));
    }
  }
}

bool TcpEndpoint::serve(Peer& peer, Stream& stream, std::uint32_t events) {
  bool moved = false;
  if ((events & ~kWritable) != 0) moved |= read(peer, stream);
  if ((events & kWritable) != 0) {
    stream.unblock();
    moved |= flush(peer);
  }
  return moved;
}

bool TcpEndpoint::read(Peer& peer, Stream& stream) {
  bool moved = false;
  try {
    moved = stream.read(peer.in);
    if (stream.has_ended()) moved |= end(peer, stream);
  } catch (const std::exception& error) {
    refuse(peer, error);
  }
  if (peer.in.is_full()) watch(peer);
  count_tls_time(stream);
  return moved;
}

// Order of memory: the sum publishes no data, and needs no order.
void TcpEndpoint::count_tls_time(Stream& stream) noexcept {
  if (!stream.is_encrypted() || !tls_seconds_) return;
  tls_seconds_->fetch_add(Seconds(stream.take_tls_time()).count(), std::memory_order_relaxed);
}

/// The peer is out of reach, or has sent bytes that no rank sends, or for which there is no memory. The calls will only
/// say that the peer is lost, so the log says why.
void TcpEndpoint::refuse(Peer& peer, const std::exception& error) {
  if (peer.broken) return;
  peer.broken = any_broken_ = true;
  Log(rank_).error("transport tcp closes the connections to rank ", peer.rank, ": ", error.what());
}

/// A peer that leaves closes all its streams. The end of one may overtake the last messages on the others, also on a
/// stream whose handshake has ended only on the peer's side.
bool TcpEndpoint::Peer::has_left() const noexcept {
  return streams.size() + unawaited >= dialled && std::ranges::all_of(streams, &Stream::has_ended);
}

/// A stream that breaks may be the only one to do so, and has lost bytes.
bool TcpEndpoint::end(Peer& peer, Stream& stream) {
  ::epoll_ctl(events_.get(), EPOLL_CTL_DEL, stream.fd(), nullptr);
  if (!stream.is_broken() && !peer.has_left()) return false;
  for (const auto& other : peer.streams) {
    while (other->read(peer.in)) continue;
  }
  peer.broken = any_broken_ = true;
  return true;
}

/// Lets the streams take segments in turn, until nothing is left or the system takes no more.
bool TcpEndpoint::flush(Peer& peer) {
  bool moved = false;
  const std::size_t count = peer.streams.size();
  const Batch& batch = count > 1 ? kFar : kNear;
  for (std::size_t idle = 0; idle < count;) {
    Stream& stream = *peer.streams[peer.turn++ % count];
    const bool wrote = !stream.is_blocked() && stream.write(peer.out, batch);
    count_tls_time(stream);
    moved |= wrote;
    idle = wrote ? 0 : idle + 1;
  }
  watch(peer);
  return moved;
}

bool TcpEndpoint::flush_waiting() {
  bool moved = false;
  for (Peer* const peer : to_flush_) {
    peer->awaits_flush = false;
    if (!peer->failed) moved |= flush(*peer);
  }
  to_flush_.clear();
  return moved;
}

// ---- Events --------------------------------------------------------------------------------------------------------

void TcpEndpoint::watch(Peer& peer) {
  const std::uint32_t reading = peer.in.is_full() ? 0 : kReadable;
  for (std::size_t i = 0; i < peer.streams.size(); ++i) {
    Stream& stream = *peer.streams[i];
    const std::uint32_t wanted = reading | (stream.is_blocked() ? kWritable : 0);
    if (stream.watched_for == wanted || stream.has_ended()) continue;
    watch(stream.fd(), wanted, static_cast<std::uint64_t>(peer.rank) << 32 | i);
    stream.watched_for = wanted;
  }
}

void TcpEndpoint::watch(int fd, std::uint32_t events, std::uint64_t key) {
  epoll_event event{};
  event.events = events;
  event.data.u64 = key;
  if (::epoll_ctl(events_.get(), EPOLL_CTL_MOD, fd, &event) != 0) {
    ::epoll_ctl(events_.get(), EPOLL_CTL_ADD, fd, &event);
  }
}

/// epoll would go on reporting a socket of which a forked child has a copy.
void TcpEndpoint::close(Stream& stream) noexcept {
  ::epoll_ctl(events_.get(), EPOLL_CTL_DEL, stream.fd(), nullptr);
  stream.close();
}

void TcpEndpoint::fail_broken() noexcept {
  const std::lock_guard lock(description_mutex_);
  any_broken_ = false;
  for (const auto& peer : peers_) {
    if (peer == nullptr || !peer->broken || peer->failed) continue;
    peer->failed = true;
    any_lost_ |= peer->is_lost = std::ranges::any_of(peer->streams, &Stream::is_broken);
    for (const auto& stream : peer->streams) close(*stream);
    peer->out.fail_all(Status::peer);
    peer->in.fail_all(Status::peer);
  }
}

/// Only progress touches buffers, and there is none any more.
void TcpEndpoint::halt() noexcept {
  try {
    last_description_ = describe();
  } catch (const std::exception&) {  // out of memory
  }
  const std::lock_guard lock(description_mutex_);
  halted_ = true;
  give_back_streams();
}

void TcpEndpoint::give_back_streams() noexcept {
  for (const auto& peer : peers_) {
    if (peer == nullptr) continue;
    for (std::unique_ptr<Stream>& stream : std::exchange(peer->streams, {})) {
      ::epoll_ctl(events_.get(), EPOLL_CTL_DEL, stream->fd(), nullptr);
      if (peer->broken) stream->close();
      source_->give_back(peer->rank, std::move(stream));
    }
  }
}

std::string TcpEndpoint::describe() const {
  const std::lock_guard lock(description_mutex_);
  if (halted_) return last_description_;
  std::string text = sentence("transport tcp: port ", source_->port(), "; ", settings_.text(), '\n');
  for (const auto& peer : peers_) {
    if (peer == nullptr || !peer->connected) continue;
    text += sentence("  rank ", peer->rank, ": ");
    if (peer->failed) {
      text += "failed " + peer->no_route;
    } else if (peer->streams.empty()) {
      text += "not connected yet";
    } else {
      const Fd& socket = peer->streams.front()->socket();
      std::optional<std::string>& known = peer->streams.front()->device;
      const std::string& device = known ? *known : known.emplace(local_device(socket.get()));
      const std::size_t count = peer->streams.size();
      text += sentence(count, count == 1 ? " connection" : " connections", " to ", peer_address(socket).text(),
                       device.empty() ? "" : " over " + device,
                       peer->streams.front()->is_encrypted() ? ", TLS 1.3" : "", ", congestion control ",
                       congestion_control(socket), ", round trip ", 1e3 * round_trip_seconds(socket), " ms");
    }
    text += peer->same_host ? ", same host\n" : ", other host\n";
  }
  return text;
}

// ---- The end -------------------------------------------------------------------------------------------------------

/// Whether bytes are left that no peer's system has taken.
bool TcpEndpoint::has_unsent() const noexcept {
  return std::ranges::any_of(peers_, [](const auto& peer) {
    if (peer == nullptr || peer->failed || peer->streams.empty()) return false;
    return !peer->out.empty() || std::ranges::any_of(peer->streams, [](const auto& stream) {
      int bytes = 0;
      return ::ioctl(stream->fd(), SIOCOUTQ, &bytes) == 0 && bytes > 0;
    });
  });
}

/// Bytes that come after a socket has been closed make the system throw away what it still has to send. So all has to
/// be with the peers before.
TcpEndpoint::~TcpEndpoint() {
  if (halted_) return;
  const Deadline deadline = Deadline::in(0.5);
  for (const auto& peer : peers_) {
    if (peer == nullptr) continue;
    peer->in.close();
    peer->out.forget_transfers();
  }
  try {
    while (has_unsent() && !deadline.expired()) {
      if (!progress()) ::usleep(50);
    }
  } catch (const std::exception&) {  // The peers take the missing bytes for a lost connection.
  }
  give_back_streams();
}

}  // namespace gossamer::tcp
