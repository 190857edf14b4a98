#include "transport/tcp/settings.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <fstream>
#include <optional>

#include "base/error.hpp"
#include "base/number.hpp"
#include "base/text.hpp"
#include "net/round_trip.hpp"
#include "transport/site.hpp"

namespace gossamer::tcp {
namespace {

constexpr std::array kKeys = {
    Key{"connections", "auto",
        "the connections to each neighbour, 1 to 64. auto: one connection at first. Long transfers and losses raise "
        "that to one for each 5 ms of the round trip, and at most 16"},
    Key{"congestion", "auto",
        "congestion control, as in net.ipv4.tcp_available_congestion_control; auto: bbr for round trips from 4 ms on, "
        "if the system offers it, else the system's"},
    Key{"buffer_kib", "auto",
        "send and receive buffer of a connection, 64 to 1048576 KiB; auto: UCX_TCP_SNDBUF and UCX_TCP_RCVBUF if set, "
        "else the system's choice"},
    Key{"ports", "auto",
        "range for the port on which a rank listens, e.g. 30000-31000; auto: UCX_TCP_PORT_RANGE if "
        "set, else any free port"},
};

/// The last word of a setting in /proc/sys/net/ipv4; "unknown" if it cannot be read.
std::string last_word_of(const char* setting) {
  std::ifstream file(std::string("/proc/sys/net/ipv4/") + setting);
  std::string word = "unknown";
  while (file >> word) {
  }
  return word;
}

/// Without loading a kernel module, which setsockopt() would do for root.
bool is_available(const std::string& congestion) {
  std::ifstream file("/proc/sys/net/ipv4/tcp_available_congestion_control");
  std::string name;
  while (file >> name) {
    if (name == congestion) return true;
  }
  return false;
}

bool set_congestion(const Fd& socket, const std::string& name) {
  return is_available(name) &&
         setsockopt(socket.get(), IPPROTO_TCP, TCP_CONGESTION, name.data(), static_cast<socklen_t>(name.size())) == 0;
}

std::optional<PortRange> parse_ports(std::string_view text) {
  const std::size_t dash = text.find('-');
  const auto from = parse_number<std::uint16_t>(text.substr(0, dash));
  const auto to = dash == std::string_view::npos ? from : parse_number<std::uint16_t>(text.substr(dash + 1));
  if (!from || !to || *from > *to || (*from == 0 && *to != 0)) return std::nullopt;
  return PortRange{*from, *to};
}

PortRange ports_of(const Options& options, const std::string& site) {
  const bool own = options.given("ports") && options.text("ports") != "auto";
  if (!own && site.empty()) return {0, 0};
  const std::optional<PortRange> range = parse_ports(own ? options.text("ports") : site);
  if (range) return *range;
  if (own) options.refuse("ports", "auto, or two ports from 1 to 65535, as in 30000-31000");
  fail(Status::argument, "UCX_TCP_PORT_RANGE is '", site, "', should be two ports, as in 30000-31000");
}

/// What the system leaves of a buffer of so many bytes.
int bytes_in_force(int option, int bytes) {
  const Fd probe(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  int doubled = 0;  // for the system's own records
  socklen_t length = sizeof doubled;
  const bool is_known = setsockopt(probe.get(), SOL_SOCKET, option, &bytes, sizeof bytes) == 0 &&
                        getsockopt(probe.get(), SOL_SOCKET, option, &doubled, &length) == 0;
  return is_known && doubled / 2 < bytes - 1 ? doubled / 2 : bytes;
}

}  // namespace

std::span<const Key> Settings::keys() noexcept {
  return kKeys;
}

Settings::Settings(const Options& options, const EndpointContext& context) {
  const Site site = Site::read(context.interface);
  const std::string& device = site.device.empty() ? context.interface : site.device;
  devices = device.empty() ? context.devices : std::vector{device};
  ports = ports_of(options, site.ports);
  send_buffer_bytes = site.send_buffer_bytes;
  receive_buffer_bytes = site.receive_buffer_bytes;
  if (options.text("connections") != "auto") {
    connections = static_cast<std::size_t>(options.integer("connections", 1, kMostConnections));
  }
  if (options.text("buffer_kib") != "auto") {
    send_buffer_bytes = receive_buffer_bytes = static_cast<int>(options.integer("buffer_kib", 64, 1 << 20) * 1024);
  }
  cut_buffer(send_buffer_bytes, SO_SNDBUF, "net.core.wmem_max");
  cut_buffer(receive_buffer_bytes, SO_RCVBUF, "net.core.rmem_max");
  if (options.text("congestion") == "auto") return;
  congestion = options.text("congestion");
  const Fd probe(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (!set_congestion(probe, congestion)) {
    const std::string allowed = first_line("/proc/sys/net/ipv4/tcp_allowed_congestion_control");
    options.refuse("congestion", "auto, or one that the system allows: " + allowed);
  }
}

void Settings::cut_buffer(int& bytes, int option, std::string_view setting) {
  const int wanted = std::exchange(bytes, bytes > 0 ? bytes_in_force(option, bytes) : 0);
  if (bytes == wanted) return;
  cuts += sentence(cuts.empty() ? "" : ", and ", setting, " cuts a buffer from ", wanted / 1024, " to ", bytes / 1024,
                   " KiB");
}

std::size_t Settings::connections_for(double round_trip_seconds, std::size_t peers) const noexcept {
  if (connections > 0) return connections;
  constexpr std::size_t kMostForPeer = 16;
  constexpr std::size_t kMostForAll = 256;
  constexpr double kSecondsForEach = 0.005;
  const auto wanted = static_cast<std::size_t>(round_trip_seconds / kSecondsForEach);
  return std::clamp<std::size_t>(wanted, 1, std::clamp<std::size_t>(kMostForAll / peers, 1, kMostForPeer));
}

std::string Settings::text() const {
  const std::string usual = congestion.empty() ? last_word_of("tcp_congestion_control") : congestion;
  const bool differs = congestion.empty() && usual != "bbr" && is_available("bbr");
  const auto size = [](int bytes, const char* setting) {
    if (bytes > 0) return sentence(bytes / 1024, " KiB");
    return sentence("up to ", parse_number<std::int64_t>(last_word_of(setting)).value_or(0) / 1024, " KiB");
  };
  return sentence("congestion control ", usual, differs ? ", for round trips from 4 ms on bbr" : "", "; buffers of ",
                  size(send_buffer_bytes, "tcp_wmem"), " for sending and ", size(receive_buffer_bytes, "tcp_rmem"),
                  " for receiving", cuts.empty() ? "" : " (" + cuts + ")");
}

bool Settings::apply(const Fd& socket) const {
  keep_alive(socket);
  for (const auto& [option, bytes] : {std::pair(SO_SNDBUF, send_buffer_bytes), {SO_RCVBUF, receive_buffer_bytes}}) {
    if (bytes > 0) setsockopt(socket.get(), SOL_SOCKET, option, &bytes, sizeof bytes);
  }
  // The window of a connection that stands already would keep the limit that it has got from the default buffer.
  if (receive_buffer_bytes > 0) {
    setsockopt(socket.get(), IPPROTO_TCP, TCP_WINDOW_CLAMP, &receive_buffer_bytes, sizeof receive_buffer_bytes);
  }
  if (!congestion.empty()) {
    set_congestion(socket, congestion);
    return false;
  }
  return round_trip_seconds(socket) >= kFarSeconds && set_congestion(socket, "bbr");
}

/// The kernel keeps the state of a congestion control that is chosen again. Every system allows Reno.
void restart_bbr(const Fd& socket) noexcept {
  for (const std::string_view name : {"reno", "bbr"}) {
    setsockopt(socket.get(), IPPROTO_TCP, TCP_CONGESTION, name.data(), static_cast<socklen_t>(name.size()));
  }
}

double round_trip_seconds(const Fd& socket) noexcept {
  return Seconds(round_trip_of(socket.get())).count();
}

std::string congestion_control(const Fd& socket) {
  std::array<char, 16> name{};
  socklen_t length = name.size();
  if (getsockopt(socket.get(), IPPROTO_TCP, TCP_CONGESTION, name.data(), &length) != 0) return "unknown";
  return {name.data(), strnlen(name.data(), length)};
}

}  // namespace gossamer::tcp
