#include "net/port.hpp"

#include <algorithm>
#include <cerrno>

#include "net/device.hpp"

namespace gossamer {
namespace {

bool is_among(const SocketAddress& address, const std::vector<SocketAddress>& all) noexcept {
  return std::ranges::any_of(all, [&](const SocketAddress& each) { return each.has_ip_of(address); });
}

/// Appends those of `addresses` that belong to this host.
void add_own(const std::vector<SocketAddress>& addresses, std::vector<SocketAddress>& own) {
  std::vector<SocketAddress> of_devices;
  for (const DeviceAddress& each : device_addresses()) of_devices.push_back(each.address);
  for (const SocketAddress& address : addresses) {
    if ((address.is_local_only() || is_among(address, of_devices)) && !is_among(address, own)) own.push_back(address);
  }
}

}  // namespace

Binding Binding::to_devices(const std::vector<std::string>& devices) {
  Binding binding;
  if (devices.empty()) return binding;
  for (const DeviceAddress& each : device_addresses()) {
    const auto is_named = [&](const std::string& name) { return name == each.device() || name == each.label; };
    if (std::ranges::any_of(devices, is_named) && !is_among(each.address, binding.addresses)) {
      binding.addresses.push_back(each.address);
    }
  }
  if (!binding.includes(SocketAddress::loopback())) binding.addresses.push_back(SocketAddress::loopback());
  return binding;
}

Binding Binding::to_host(const std::string& host) {
  int unknown = 0;
  Binding binding;
  add_own(resolve(host, 0, unknown), binding.addresses);
  // Debian gives a host's own name the address 127.0.1.1.
  const bool is_alike_everywhere = host.starts_with("localhost") || !numeric_address(host).empty();
  if (!is_alike_everywhere && std::ranges::all_of(binding.addresses, &SocketAddress::is_local_only)) return {};
  return binding;
}

void Binding::widen(const std::vector<SocketAddress>& others) {
  if (!is_to_all()) add_own(others, addresses);
}

bool Binding::includes(const SocketAddress& address) const noexcept {
  return is_to_all() || is_among(address, addresses);
}

Port::Port(Fd socket) {
  if (socket.valid()) sockets_.push_back(std::move(socket));
}

/// The system chooses a port that is free at the first address, and may be taken at another.
Port Port::open(std::uint16_t number, const Binding& binding) {
  constexpr int kMaxTries = 64;
  if (binding.is_to_all()) return listen_on(number);
  for (int tries = 1;; ++tries) {
    Port port = open_once(number, binding);
    if (port.valid() || number != 0 || errno != EADDRINUSE || tries == kMaxTries) return port;
  }
}

/// Leaves out the addresses that cannot be bound: IPv6 may be switched off, or still be testing a new address.
Port Port::open_once(std::uint16_t number, const Binding& binding) {
  Port port;
  for (const SocketAddress& address : binding.addresses) {
    if (Fd socket = listen_at(address.with_port(port.valid() ? port.number() : number)); socket.valid()) {
      port.sockets_.push_back(std::move(socket));
      port.binding_.addresses.push_back(address);
    } else if (errno != EADDRNOTAVAIL && errno != EAFNOSUPPORT) {
      return {};
    }
  }
  return port;
}

Fd Port::accept() {
  errno = EAGAIN;
  for (std::size_t tried = 0; tried < sockets_.size(); ++tried) {
    Fd socket = accept_on(sockets_[turn_++ % sockets_.size()]);
    if (socket.valid() || errno == EMFILE || errno == ENFILE) return socket;
  }
  return {};
}

}  // namespace gossamer
