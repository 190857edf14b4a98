#include "net/device.hpp"
#include "transport/tcp/endpoint.hpp"

namespace gossamer::tcp {

std::string TcpEndpoint::describe() const {
  const std::lock_guard lock(description_mutex_);
  if (halted_) return last_description_;
  std::string text = sentence("transport tcp: port ", handshakes_.port(), "; ", settings_.text(), '\n');
  for (const auto& peer : peers_) {
    if (peer == nullptr || !peer->connected) continue;
    text += sentence("  rank ", peer->rank, ": ");
    if (peer->failed) {
      text += "failed " + peer->no_route;
    } else if (peer->streams.empty()) {
      text += "not connected yet";
    } else {
      const Fd& socket = peer->streams.front()->socket();
      const std::string device = local_device(socket.get());
      const std::size_t count = peer->streams.size();
      text += sentence(count, count == 1 ? " connection" : " connections", " to ", peer_text(socket),
                       device.empty() ? "" : " over " + device, ", congestion control ", congestion_control(socket),
                       ", round trip ", 1e3 * round_trip_seconds(socket), " ms");
    }
    text += peer->same_host ? ", same host\n" : ", other host\n";
  }
  return text;
}

}  // namespace gossamer::tcp
