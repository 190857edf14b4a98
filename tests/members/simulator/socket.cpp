#include "tests/members/simulator/socket.hpp"

#include <netinet/in.h>
#include <poll.h>

#include <cerrno>
#include <cstring>

namespace gossamer::faults {

// ---- The program's calls -------------------------------------------------------------------------------------------

int Socket::bind(End end) {
  if (end.address != INADDR_ANY && end.address != INADDR_LOOPBACK && end.address != host_.address)
    return -EADDRNOTAVAIL;
  if (host_.listeners.contains(end.port)) return -EADDRINUSE;
  local_ = {end.address, end.port != 0 ? end.port : ++host_.last_port};
  return 0;
}

int Socket::listen() {
  if (!host_.listeners.emplace(local_.port, this).second) return -EADDRINUSE;
  state_ = State::listening;
  return 0;
}

std::shared_ptr<Socket> Socket::accept() {
  if (calls_.empty()) return nullptr;
  std::shared_ptr<Socket> first = std::move(calls_.front());
  calls_.pop_front();
  return first;
}

int Socket::connect(End to) {
  const bool is_loopback = to.address == INADDR_LOOPBACK;
  local_ = {is_loopback ? to.address : host_.address, ++host_.last_port};
  remote_ = to;
  remote_host_ = is_loopback ? &host_ : host_.network.host_at(to.address);
  state_ = State::connecting;
  post({});
  return -EINPROGRESS;
}

ssize_t Socket::send(std::span<const iovec> parts) {
  if (error_ != 0) return -take_error();
  if (state_ == State::ended) return -EPIPE;
  if ((events() & POLLOUT) == 0) return -EAGAIN;
  const std::size_t room = host_.network.buffer_bytes - facts_.unacknowledged_bytes;
  std::vector<std::byte> bytes;
  for (const iovec& part : parts) {
    const auto* const first = static_cast<const std::byte*>(part.iov_base);
    bytes.insert(bytes.end(), first, first + std::min(part.iov_len, room - bytes.size()));
  }
  const auto count = static_cast<ssize_t>(bytes.size());
  if (count > 0) post(std::move(bytes));
  return count;
}

/// A reset leaves the bytes that have come. Once its error has been taken, the reset looks like a close.
ssize_t Socket::receive(std::span<const iovec> parts) {
  std::size_t all = 0;
  for (const iovec& part : parts) {
    for (std::size_t filled = 0; filled < part.iov_len && !unread_.empty();) {
      const std::size_t count = std::min(part.iov_len - filled, unread_.front()->size() - read_);
      std::memcpy(static_cast<std::byte*>(part.iov_base) + filled, unread_.front()->data() + read_, count);
      filled += count;
      all += count;
      read_ += count;
      if (read_ < unread_.front()->size()) continue;
      unread_.pop_front();
      read_ = 0;
    }
  }
  if (all > 0 || has_peer_closed_) return static_cast<ssize_t>(all);
  return state_ == State::ended ? -take_error() : -EAGAIN;
}

void Socket::close() {
  is_closed_ = true;
  if (state_ == State::listening) host_.listeners.erase(local_.port);
  for (const std::shared_ptr<Socket>& call : std::exchange(calls_, {})) call->reset();
  if (state_ != State::connected) {
    state_ = State::ended;
  } else if (resets_at_close || !unread_.empty()) {
    reset();
  } else {
    post({});
  }
}

unsigned Socket::events() const {
  if (state_ == State::ended) return POLLIN | POLLOUT | POLLHUP | POLLRDHUP | (error_ != 0 ? POLLERR : 0);
  const bool has_room = state_ == State::connected && facts_.unacknowledged_bytes < host_.network.buffer_bytes;
  return (!unread_.empty() || !calls_.empty() ? POLLIN : 0U) | (has_peer_closed_ ? POLLIN | POLLRDHUP : 0U) |
         (has_room ? POLLOUT : 0U);
}

// ---- Sending -------------------------------------------------------------------------------------------------------

bool Socket::has_address() const noexcept {
  return local_.address == host_.address || local_.address == INADDR_LOOPBACK;
}

void Socket::post(std::vector<std::byte> bytes) {
  facts_.unacknowledged_bytes += bytes.size();
  unacknowledged_.push_back(std::make_shared<const std::vector<std::byte>>(std::move(bytes)));
  if (unacknowledged_.size() == 1) set_timer();
  transmit();
}

/// After a timeout only the oldest packet is sent, until it is answered.
void Socket::transmit() {
  const std::size_t most = std::min<std::size_t>(unacknowledged_.size(), facts_.repetitions > 0 ? 1 : SIZE_MAX);
  for (; under_way_ < most && has_address(); ++under_way_) {
    facts_.sent = timeline_.now();
    const Packet& packet = unacknowledged_[under_way_];
    carry(packet->size(), [self = shared_from_this(), number = acknowledged_ + under_way_, packet] {
      if (!self->peer_) return self->take_call(*self->remote_host_);
      self->peer_->take(number, packet);
    });
  }
}

void Socket::carry(std::size_t bytes, std::function<void()> arrive) {
  if (remote_host_ == nullptr || is_forgotten_ || !has_address()) return;
  if (remote_.address != remote_host_->address && remote_.address != INADDR_LOOPBACK) return;
  Path& path = host_.network.path(host_, *remote_host_);
  const std::optional<Time> arrival = host_.network.carry(path, bytes);
  if (!arrival) return;
  if (path.holds > 0) return path.held.push_back(std::move(arrive));
  timeline_.at(last_arrival_ = std::max(last_arrival_, *arrival), std::move(arrive));
}

void Socket::set_timer() {
  constexpr unsigned kLinearRepetitions = 6;
  const unsigned failures = facts_.repetitions + facts_.probes;
  const unsigned doublings = repeats_linearly ? failures - std::min(failures, kLinearRepetitions) : failures;
  const Time pause =
      (state_ == State::connecting ? 1s : 200ms + 2 * facts_.round_trip) * (1 << std::min(doublings, 9U));
  timeout_ = std::max(timeline_.now(), last_arrival_) + pause;
  if (std::exchange(has_timer_, true)) return;
  timeline_.after(200ms, [self = shared_from_this()] { self->take_timeout(); });
}

void Socket::take_timeout() {
  has_timer_ = state_ != State::ended && !unacknowledged_.empty();
  if (!has_timer_) return;
  if (timeline_.now() >= timeout_) {
    if (under_way_ > 0 || facts_.repetitions > 0) {
      ++facts_.repetitions;
    } else {
      ++facts_.probes;
    }
    under_way_ = 0;
    transmit();
    set_timer();
  }
  timeline_.at(std::min(timeout_, timeline_.now() + 200ms), [self = shared_from_this()] { self->take_timeout(); });
}

void Socket::reset() {
  state_ = State::ended;
  carry(0, [peer = peer_] { peer->take_reset(); });
}

// ---- Packets that arrive -------------------------------------------------------------------------------------------

/// This socket's first packet has reached the other host.
void Socket::take_call(Host& callee) {
  const auto listener = callee.listeners.find(remote_.port);
  if (listener == callee.listeners.end()) {
    const std::optional<Time> arrival = host_.network.carry(host_.network.path(callee, host_), 0);
    if (arrival) timeline_.at(*arrival, [self = shared_from_this()] { self->take_reset(); });
    return;
  }
  peer_ = std::make_shared<Socket>(listener->second->process_);
  peer_->state_ = State::connecting;
  peer_->local_ = remote_;
  peer_->remote_ = local_;
  peer_->remote_host_ = &host_;
  peer_->peer_ = shared_from_this();
  peer_->listener_ = listener->second->weak_from_this();
  peer_->facts_.round_trip = facts_.round_trip =
      host_.network.path(host_, callee).latency + host_.network.path(callee, host_).latency;
  host_.sockets.push_back(shared_from_this());
  callee.sockets.push_back(peer_);
  peer_->received_ = 1;
  peer_->post({});
}

void Socket::take(std::uint64_t number, const Packet& packet) {
  if (state_ == State::ended || (is_closed_ && !packet->empty())) return reset();
  if (number > received_) return;
  // Any packet but the caller's first answers this side's first packet.
  if (state_ == State::connecting && number == received_) take_acknowledgement(1);
  if (state_ != State::connected) return;
  if (number == received_) {
    ++received_;
    if (!packet->empty()) unread_.push_back(packet);
    has_peer_closed_ = packet->empty() && number > 0;
    process_.stir();
  }
  carry(0, [peer = peer_.get(), count = received_] { peer->take_acknowledgement(count); });
}

void Socket::take_acknowledgement(std::uint64_t count) {
  if (state_ == State::ended) return;
  facts_.answered = timeline_.now();
  if (count <= acknowledged_) return;
  const bool was_blocked = (events() & POLLOUT) == 0;
  for (; acknowledged_ < count; ++acknowledged_) {
    facts_.unacknowledged_bytes -= unacknowledged_.front()->size();
    unacknowledged_.pop_front();
    under_way_ -= std::min<std::size_t>(under_way_, 1);
  }
  facts_.repetitions = facts_.probes = 0;
  if (std::exchange(state_, State::connected) == State::connecting && received_ > 0) {
    const std::shared_ptr<Socket> listener = listener_.lock();
    if (!listener || listener->is_closed_) return reset();
    listener->calls_.push_back(shared_from_this());
  }
  if (!unacknowledged_.empty()) set_timer();
  transmit();
  if (was_blocked) process_.stir();
}

void Socket::take_reset() {
  if (state_ == State::ended) return;
  error_ = state_ == State::connecting ? ECONNREFUSED : has_peer_closed_ ? EPIPE : ECONNRESET;
  state_ = State::ended;
  process_.stir();
}

// ---- Firewalls -----------------------------------------------------------------------------------------------------

void Socket::forget() noexcept {
  is_forgotten_ = peer_->is_forgotten_ = true;
}

void Socket::cut() {
  take_reset();
  peer_->take_reset();
}

}  // namespace gossamer::faults
