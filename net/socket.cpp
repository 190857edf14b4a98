#include "net/socket.hpp"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cmath>
#include <cstring>
#include <memory>
#include <system_error>

#include "base/blob.hpp"
#include "base/descriptors.hpp"

namespace gossamer {
namespace {

void enable(const Fd& socket, int level, int option) {
  const int on = 1;
  setsockopt(socket.get(), level, option, &on, sizeof on);
}

Fd open_socket(int family) {
  reserve_standard_descriptors();
  Fd socket(::socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  // Also for sockets that connect: the system may give one the port on which rank 0 is yet to listen.
  if (socket.valid()) enable(socket, SOL_SOCKET, SO_REUSEADDR);
  return socket;
}

bool bind_and_listen(const Fd& socket, const SocketAddress& address) {
  return bind(socket.get(), reinterpret_cast<const sockaddr*>(&address.storage), address.length) == 0 &&
         listen(socket.get(), SOMAXCONN) == 0;
}

SocketAddress name_of(const Fd& socket, int (*get_name)(int, sockaddr*, socklen_t*)) {
  SocketAddress address;
  address.length = sizeof address.storage;
  if (get_name(socket.get(), reinterpret_cast<sockaddr*>(&address.storage), &address.length) != 0) address.length = 0;
  return address;
}

std::vector<SocketAddress> look_up(const std::string& host, std::uint16_t port, int flags, int& error) {
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICSERV | flags;
  addrinfo* list = nullptr;
  error = getaddrinfo(host.c_str(), std::to_string(port).c_str(), &hints, &list);
  const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> owner(error == 0 ? list : nullptr, freeaddrinfo);
  std::vector<SocketAddress> addresses;
  for (const addrinfo* entry = owner.get(); entry != nullptr; entry = entry->ai_next) {
    SocketAddress& address = addresses.emplace_back();
    std::memcpy(&address.storage, entry->ai_addr, entry->ai_addrlen);
    address.length = entry->ai_addrlen;
  }
  return addresses;
}

}  // namespace

SocketAddress SocketAddress::of_ip(Bytes ip) noexcept {
  SocketAddress address;
  if (ip.size() == sizeof(in6_addr)) {
    address.storage.ss_family = AF_INET6;
    std::memcpy(&reinterpret_cast<sockaddr_in6&>(address.storage).sin6_addr, ip.data(), sizeof(in6_addr));
    address.length = sizeof(sockaddr_in6);
  } else {
    address.storage.ss_family = AF_INET;
    std::memcpy(&reinterpret_cast<sockaddr_in&>(address.storage).sin_addr, ip.data(), sizeof(in_addr));
    address.length = sizeof(sockaddr_in);
  }
  return address;
}

SocketAddress SocketAddress::loopback() noexcept {
  return of_ip(bytes_in(htonl(INADDR_LOOPBACK)));
}

Bytes SocketAddress::ip() const noexcept {
  if (is_ipv6()) return std::as_bytes(std::span(reinterpret_cast<const sockaddr_in6&>(storage).sin6_addr.s6_addr));
  return bytes_in(reinterpret_cast<const sockaddr_in&>(storage).sin_addr.s_addr);
}

std::uint16_t SocketAddress::port() const noexcept {
  static_assert(offsetof(sockaddr_in, sin_port) == offsetof(sockaddr_in6, sin6_port));
  return ntohs(reinterpret_cast<const sockaddr_in&>(storage).sin_port);
}

SocketAddress SocketAddress::with_port(std::uint16_t number) const noexcept {
  SocketAddress address = *this;
  reinterpret_cast<sockaddr_in&>(address.storage).sin_port = htons(number);
  return address;
}

SocketAddress SocketAddress::neutral() const noexcept {
  if (!is_ipv6()) return *this;
  const bool is_mapped = IN6_IS_ADDR_V4MAPPED(&reinterpret_cast<const sockaddr_in6&>(storage).sin6_addr);
  return of_ip(is_mapped ? ip().last(sizeof(in_addr)) : ip()).with_port(port());
}

bool SocketAddress::is_local_only() const noexcept {
  const SocketAddress plain = neutral();
  if (!plain.is_ipv6()) return plain.ip().front() == std::byte{IN_LOOPBACKNET};
  const in6_addr& address = reinterpret_cast<const sockaddr_in6&>(plain.storage).sin6_addr;
  return IN6_IS_ADDR_LOOPBACK(&address) || IN6_IS_ADDR_LINKLOCAL(&address);
}

bool SocketAddress::is_public() const noexcept {
  if (length == 0 || is_local_only()) return false;
  const SocketAddress plain = neutral();
  const auto first = static_cast<unsigned>(plain.ip()[0]);
  const auto second = static_cast<unsigned>(plain.ip()[1]);
  if (plain.is_ipv6()) return first != 0xFC && first != 0xFD;
  return first != 10 && (first != 172 || second / 16 != 1) && (first != 192 || second != 168) &&
         (first != 169 || second != 254);
}

bool SocketAddress::has_ip_of(const SocketAddress& other) const noexcept {
  return std::ranges::equal(neutral().ip(), other.neutral().ip());
}

std::string SocketAddress::text() const {
  std::array<char, NI_MAXHOST> host{};
  std::array<char, NI_MAXSERV> service{};
  if (getnameinfo(reinterpret_cast<const sockaddr*>(&storage), length, host.data(), host.size(), service.data(),
                  service.size(), NI_NUMERICHOST | NI_NUMERICSERV) != 0) {
    return "an unknown address";
  }
  const std::string name = host.data();
  return (is_ipv6() ? "[" + name + "]" : name) + ":" + service.data();
}

Fd listen_on(std::uint16_t port) {
  if (Fd socket = open_socket(AF_INET6); socket.valid()) {
    const int off = 0;
    setsockopt(socket.get(), IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off);
    const SocketAddress any = SocketAddress::of_ip(std::as_bytes(std::span(in6addr_any.s6_addr)));
    if (bind_and_listen(socket, any.with_port(port))) return socket;
    if (errno != EADDRNOTAVAIL && errno != EAFNOSUPPORT) return {};
  }
  // IPv6 is switched off.
  return listen_at(SocketAddress::of_ip(bytes_in(INADDR_ANY)).with_port(port));
}

Fd listen_at(const SocketAddress& address) {
  Fd socket = open_socket(address.storage.ss_family);
  if (socket.valid() && bind_and_listen(socket, address)) return socket;
  return {};
}

std::uint16_t local_port(const Fd& socket) {
  return name_of(socket, getsockname).port();
}

Fd accept_on(const Fd& listener) {
  reserve_standard_descriptors();
  Fd socket(accept4(listener.get(), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC));
  if (socket.valid()) enable(socket, IPPROTO_TCP, TCP_NODELAY);
  return socket;
}

Fd start_connect(const SocketAddress& to, int max_segment_bytes) {
  Fd socket = open_socket(to.storage.ss_family);
  if (!socket.valid()) return socket;
  enable(socket, IPPROTO_TCP, TCP_NODELAY);
  if (max_segment_bytes > 0)
    setsockopt(socket.get(), IPPROTO_TCP, TCP_MAXSEG, &max_segment_bytes, sizeof max_segment_bytes);
  const int result = connect(socket.get(), reinterpret_cast<const sockaddr*>(&to.storage), to.length);
  if (result == 0 || errno == EINPROGRESS) return socket;
  return {};
}

int connect_result(const Fd& socket) {
  pollfd ready{socket.get(), POLLOUT, 0};
  if (poll(&ready, 1, 0) <= 0) return EINPROGRESS;
  int error = 0;
  socklen_t length = sizeof error;
  if (getsockopt(socket.get(), SOL_SOCKET, SO_ERROR, &error, &length) != 0) return errno;
  if (error != 0) return error;
  // A socket that connects to a local port on which nobody listens may get that very port, and so reach itself.
  const SocketAddress self = name_of(socket, getsockname);
  const SocketAddress other = name_of(socket, getpeername);
  if (other.length == 0) return ENOTCONN;
  const bool reached_itself =
      self.length == other.length && std::memcmp(&self.storage, &other.storage, self.length) == 0;
  return reached_itself ? ECONNREFUSED : 0;
}

void keep_alive(const Fd& socket) noexcept {
  constexpr int kOn = 1;
  constexpr int kIdleSeconds = 20;
  setsockopt(socket.get(), SOL_SOCKET, SO_KEEPALIVE, &kOn, sizeof kOn);
  setsockopt(socket.get(), IPPROTO_TCP, TCP_KEEPIDLE, &kIdleSeconds, sizeof kIdleSeconds);
}

void reset_at_close(const Fd& socket) noexcept {
  const linger at_once{1, 0};
  setsockopt(socket.get(), SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
}

SocketAddress local_address(const Fd& socket) {
  return name_of(socket, getsockname);
}

SocketAddress peer_address(const Fd& socket) {
  return name_of(socket, getpeername);
}

bool has_public_end(const Fd& socket) {
  return local_address(socket).is_public() || peer_address(socket).is_public();
}

std::string ends_text(const Fd& socket) {
  const std::string own = local_address(socket).neutral().text();
  const std::string other = peer_address(socket).neutral().text();
  return std::min(own, other) + " " + std::max(own, other);
}

void wait_for(std::span<pollfd> descriptors, double seconds) {
  // Rounded up, lest callers spin through the last half millisecond.
  const int milliseconds = static_cast<int>(std::ceil(std::clamp(seconds, 0.0, 1e6) * 1e3));
  if (poll(descriptors.data(), descriptors.size(), milliseconds) <= 0) {
    for (pollfd& descriptor : descriptors) descriptor.revents = 0;
  }
}

std::vector<SocketAddress> resolve(const std::string& host, std::uint16_t port, int& error) {
  return look_up(host, port, 0, error);
}

std::vector<SocketAddress> numeric_address(const std::string& host) {
  int not_in_numbers = 0;
  return look_up(host, 0, AI_NUMERICHOST, not_in_numbers);
}

std::string errno_text(int error) {
  return std::generic_category().message(error);
}

}  // namespace gossamer
