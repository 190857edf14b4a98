#include "transport/routed_endpoint.hpp"

#include <sys/epoll.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

namespace gossamer {

RoutedEndpoint::RoutedEndpoint(int rank) : rank_(rank), events_(::epoll_create1(EPOLL_CLOEXEC)) {
  if (!events_.valid()) fail(Status::system, "no file descriptor for a transport's events: ", std::strerror(errno));
}

void RoutedEndpoint::route(int peer, Endpoint& endpoint) {
  const auto index = static_cast<std::size_t>(peer);
  by_peer_.resize(std::max(by_peer_.size(), index + 1));
  by_peer_[index] = &endpoint;
  use(endpoint);
}

void RoutedEndpoint::use(Endpoint& endpoint) {
  if (std::ranges::find(used_, &endpoint) != used_.end()) return;
  used_.push_back(&endpoint);
  if (used_.size() == 1) return;  // the kernel would tell events_ of every packet, in vain
  for (const Endpoint* const each : used_) {
    if (each->event_fd() < 0) continue;  // A simulated rank sleeps on no descriptor.
    epoll_event event{};
    event.events = EPOLLIN;
    if (::epoll_ctl(events_.get(), EPOLL_CTL_ADD, each->event_fd(), &event) != 0 && errno != EEXIST) {
      fail(Status::system, "cannot watch several endpoints: ", std::strerror(errno));
    }
  }
}

Endpoint* RoutedEndpoint::find(int peer) const noexcept {
  const auto index = static_cast<std::size_t>(peer);
  return index < by_peer_.size() ? by_peer_[index] : nullptr;
}

Endpoint& RoutedEndpoint::endpoint_to(int peer) const {
  Endpoint* const endpoint = find(peer);
  if (endpoint == nullptr) fail(Status::internal, "rank ", rank_, " is not connected to rank ", peer);
  return *endpoint;
}

bool RoutedEndpoint::progress() {
  bool moved = false;
  for (Endpoint* const endpoint : used_) moved |= endpoint->progress();
  return moved;
}

void RoutedEndpoint::abandon(Transfer& transfer) noexcept {
  if (Endpoint* const endpoint = find(transfer.peer)) endpoint->abandon(transfer);
}

void RoutedEndpoint::halt() noexcept {
  for (Endpoint* const endpoint : used_) endpoint->halt();
}

void RoutedEndpoint::announce_failure(Bytes cause) noexcept {
  for (Endpoint* const endpoint : used_) endpoint->announce_failure(cause);
}

Bytes RoutedEndpoint::cause_of(int peer) const noexcept {
  const Endpoint* const endpoint = find(peer);
  return endpoint == nullptr ? Bytes() : endpoint->cause_of(peer);
}

bool RoutedEndpoint::reads_peers_memory() const noexcept {
  return std::ranges::any_of(used_, &Endpoint::reads_peers_memory);
}

Received RoutedEndpoint::received_from(int peer) const noexcept {
  const Endpoint* const endpoint = find(peer);
  return endpoint == nullptr ? Received() : endpoint->received_from(peer);
}

std::optional<int> RoutedEndpoint::take_lost_peer() noexcept {
  for (Endpoint* const endpoint : used_) {
    if (const std::optional<int> peer = endpoint->take_lost_peer()) return peer;
  }
  return std::nullopt;
}

OwnLink RoutedEndpoint::link() const noexcept {
  OwnLink worst = OwnLink::up;
  for (const Endpoint* const endpoint : used_) worst = std::max(worst, endpoint->link());
  return worst;
}

void RoutedEndpoint::forget(int peer) noexcept {
  if (Endpoint* const endpoint = find(peer)) endpoint->forget(peer);
}

std::string_view RoutedEndpoint::failure() const noexcept {
  for (const Endpoint* const endpoint : used_) {
    if (!endpoint->failure().empty()) return endpoint->failure();
  }
  return {};
}

bool RoutedEndpoint::arm() {
  return std::ranges::all_of(used_, &Endpoint::arm);
}

std::string RoutedEndpoint::describe() const {
  std::string text;
  for (const Endpoint* const endpoint : used_) text += endpoint->describe();
  return text;
}

}  // namespace gossamer
