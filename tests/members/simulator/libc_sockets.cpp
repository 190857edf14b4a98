// TCP over IPv4. The simulated hosts have no other sockets.
#include <arpa/inet.h>
#include <ifaddrs.h>
#include <linux/tcp.h>
#include <net/if.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <cstdarg>
#include <cstring>

#include "tests/members/simulator/libc.hpp"
#include "tests/members/simulator/socket.hpp"

namespace gossamer::faults {
namespace {

template <typename Work>
auto on_socket(int descriptor, const Work& work) {
  Socket* const socket = file_at<Socket>(descriptor);
  return result_of(socket != nullptr ? work(*socket) : -EBADF);
}

Socket::End end_of(const sockaddr* address) noexcept {
  const auto& ipv4 = *reinterpret_cast<const sockaddr_in*>(address);
  return {ntohl(ipv4.sin_addr.s_addr), ntohs(ipv4.sin_port)};
}

sockaddr_in address_of(Socket::End end) noexcept {
  return {AF_INET, htons(end.port), {htonl(end.address)}, {}};
}

template <typename Value>
int put(const Value& value, void* out, socklen_t* length) noexcept {
  *length = std::min<socklen_t>(*length, sizeof value);
  std::memcpy(out, &value, *length);
  return 0;
}

tcp_info info_of(const Socket::Facts& facts) noexcept {
  const Time now = this_process().timeline.now();
  tcp_info info{};
  info.tcpi_retransmits = static_cast<std::uint8_t>(facts.repetitions);
  info.tcpi_probes = static_cast<std::uint8_t>(facts.probes);
  info.tcpi_last_data_sent = static_cast<std::uint32_t>((now - facts.sent) / 1ms);
  info.tcpi_last_ack_recv = static_cast<std::uint32_t>((now - facts.answered) / 1ms);
  info.tcpi_rtt = info.tcpi_min_rtt = static_cast<std::uint32_t>(facts.round_trip / 1us);
  return info;
}

/// The only device of a host.
struct Device {
  ifaddrs entry;
  sockaddr_in address;
};

}  // namespace

SIMULATED int socket(int family, int /*type*/, int /*protocol*/) noexcept {
  if (family != AF_INET) return result_of(-EAFNOSUPPORT);
  return this_process().open(std::make_shared<Socket>(this_process()));
}

SIMULATED int bind(int descriptor, const sockaddr* address, socklen_t /*length*/) noexcept {
  return on_socket(descriptor, [&](Socket& socket) { return socket.bind(end_of(address)); });
}

SIMULATED int listen(int descriptor, int /*backlog*/) noexcept {
  return on_socket(descriptor, [](Socket& socket) { return socket.listen(); });
}

SIMULATED int accept4(int descriptor, sockaddr* /*address*/, socklen_t* /*length*/, int /*flags*/) {
  return on_socket(descriptor, [](Socket& socket) {
    std::shared_ptr<Socket> call = socket.accept();
    return call ? this_process().open(std::move(call)) : -EAGAIN;
  });
}

SIMULATED int connect(int descriptor, const sockaddr* address, socklen_t /*length*/) {
  return on_socket(descriptor, [&](Socket& socket) { return socket.connect(end_of(address)); });
}

SIMULATED ssize_t sendmsg(int descriptor, const msghdr* message, int /*flags*/) {
  return on_socket(descriptor, [&](Socket& socket) { return socket.send({message->msg_iov, message->msg_iovlen}); });
}

SIMULATED ssize_t recvmsg(int descriptor, msghdr* message, int /*flags*/) {
  return on_socket(descriptor, [&](Socket& socket) { return socket.receive({message->msg_iov, message->msg_iovlen}); });
}

SIMULATED ssize_t recv(int descriptor, void* bytes, std::size_t count, int /*flags*/) {
  const iovec part{bytes, count};
  return on_socket(descriptor, [&](Socket& socket) { return socket.receive({&part, 1}); });
}

SIMULATED int getsockname(int descriptor, sockaddr* address, socklen_t* length) noexcept {
  return on_socket(descriptor, [&](Socket& socket) { return put(address_of(socket.local()), address, length); });
}

SIMULATED int getpeername(int descriptor, sockaddr* address, socklen_t* length) noexcept {
  return on_socket(descriptor, [&](Socket& socket) {
    return socket.is_connected() ? put(address_of(socket.remote()), address, length) : -ENOTCONN;
  });
}

SIMULATED int setsockopt(int descriptor, int level, int option, const void* /*value*/, socklen_t /*length*/) noexcept {
  return on_socket(descriptor, [&](Socket& socket) {
    socket.resets_at_close |= level == SOL_SOCKET && option == SO_LINGER;
    socket.repeats_linearly |= level == IPPROTO_TCP && option == TCP_THIN_LINEAR_TIMEOUTS;
    return level == IPPROTO_TCP && option == TCP_CONGESTION ? -ENOENT : 0;
  });
}

SIMULATED int getsockopt(int descriptor, int level, int option, void* value, socklen_t* length) noexcept {
  return on_socket(descriptor, [&](Socket& socket) {
    if (level == SOL_SOCKET && option == SO_ERROR) return put(socket.take_error(), value, length);
    if (level == IPPROTO_TCP && option == TCP_MAXSEG) return put(Socket::kSegmentBytes, value, length);
    return level == IPPROTO_TCP && option == TCP_INFO ? put(info_of(socket.facts()), value, length) : -ENOPROTOOPT;
  });
}

/// The library asks only for SIOCOUTQ.
SIMULATED int ioctl(int descriptor, unsigned long request, ...) noexcept {
  std::va_list rest;
  va_start(rest, request);
  int* const bytes = va_arg(rest, int*);
  va_end(rest);
  return on_socket(descriptor, [&](Socket& socket) {
    *bytes = socket.is_connected() ? static_cast<int>(socket.facts().unacknowledged_bytes) : 0;
    return 0;
  });
}

SIMULATED int getifaddrs(ifaddrs** list) noexcept {
  auto* const device =
      new Device{{}, address_of({this_process().host.address})};  // NOLINT(bugprone-unhandled-exception-at-new)
  device->entry.ifa_name = const_cast<char*>("eth0");
  device->entry.ifa_flags = IFF_UP;
  device->entry.ifa_addr = reinterpret_cast<sockaddr*>(&device->address);
  *list = &device->entry;
  return 0;
}

SIMULATED void freeifaddrs(ifaddrs* list) noexcept {
  delete reinterpret_cast<Device*>(list);
}

SIMULATED unsigned if_nametoindex(const char* name) noexcept {
  return std::strcmp(name, "eth0") == 0 ? 1 : 0;
}

SIMULATED char* if_indextoname(unsigned /*index*/, char* name) noexcept {
  return std::strcpy(name, "eth0");
}

}  // namespace gossamer::faults
