#include "net/acceptor.hpp"

#include <algorithm>
#include <cerrno>

namespace gossamer {

void Acceptor::accept(const Handshake& handshake, const std::function<void(Connection&)>& greet) {
  for (std::size_t accepted = 0; accepted < limits_.connections && may_accept(); ++accepted) {
    Fd socket = listener_.accept();
    if (!socket.valid()) {
      if (errno != EMFILE && errno != ENFILE) return;
      rests_until_ = Clock::now() + limits_.rest;
      if (limits_.yields_descriptors) make_room();
      return;
    }
    const SocketAddress address = peer_address(socket);
    Connection connection{FrameStream(std::move(socket), limits_.frame_bytes), address};
    if (greet) greet(connection);
    // A hello that has arrived is read at once, so that a flood of later connections cannot push it out.
    if (handshake(connection)) continue;
    if (pending_.size() == limits_.connections) make_room();
    pending_.push_back(std::move(connection));
  }
}

bool Acceptor::may_close(const Connection& connection) const noexcept {
  return Clock::now() - connection.since >= limits_.patience;
}

bool Acceptor::may_accept() const noexcept {
  if (Clock::now() < rests_until_) return false;
  return pending_.size() < limits_.connections || pending_.empty() || may_close(pending_.front());
}

void Acceptor::make_room() {
  const auto silent = std::ranges::find_if(pending_, [this](const Connection& each) {
    return each.transcript.empty() && !each.stream.has_answered() && may_close(each);
  });
  if (!pending_.empty()) pending_.erase(silent == pending_.end() ? pending_.begin() : silent);
}

void Acceptor::add_to(std::vector<pollfd>& ready) const {
  for (const Fd& socket : listener_.sockets()) ready.push_back({may_accept() ? socket.get() : -1, POLLIN, 0});
  for (const Connection& connection : pending_) ready.push_back({connection.stream.fd(), POLLIN, 0});
}

}  // namespace gossamer
