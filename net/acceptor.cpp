#include "net/acceptor.hpp"

#include <algorithm>
#include <cerrno>

namespace gossamer {

void Acceptor::accept(const Handshake& handshake, const std::function<void(Connection&)>& greet) {
  for (std::size_t accepted = 0; accepted < limits_.connections; ++accepted) {
    Fd socket = accept_on(listener_);
    if (!socket.valid()) {
      if (limits_.yields_descriptors && (errno == EMFILE || errno == ENFILE)) make_room();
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

void Acceptor::make_room() {
  const auto silent = std::ranges::find_if(pending_, [](const Connection& each) { return each.transcript.empty(); });
  if (!pending_.empty()) pending_.erase(silent == pending_.end() ? pending_.begin() : silent);
}

void Acceptor::add_to(std::vector<pollfd>& ready) const {
  ready.push_back({fd(), POLLIN, 0});
  for (const Connection& connection : pending_) ready.push_back({connection.stream.fd(), POLLIN, 0});
}

}  // namespace gossamer
