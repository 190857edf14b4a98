#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "net/socket.hpp"

namespace gossamer {

/// The addresses of this host at which a port takes calls. Without any it takes calls at all addresses.
struct Binding {
  static Binding to_loopback() { return {{SocketAddress::loopback()}}; }
  /// The addresses of these network devices, and the loopback's, by which the processes of a host call each other. All
  /// addresses if no device has one, as under a name that only UCX knows.
  static Binding to_devices(const std::vector<std::string>& devices);
  /// For callers that have been told `host`, a name or a number. All addresses if this host cannot know which one they
  /// will call: the name is unknown here, leads to a router, or stands for the loopback only here. May block in the
  /// name service.
  static Binding to_host(const std::string& host);

  /// Adds those of `others` that belong to this host.
  void widen(const std::vector<SocketAddress>& others);
  [[nodiscard]] bool is_to_all() const noexcept { return addresses.empty(); }
  [[nodiscard]] bool includes(const SocketAddress& address) const noexcept;

  std::vector<SocketAddress> addresses;
};

/// A listening port, with a socket for each address of its binding.
class Port {
 public:
  Port() = default;
  /// Takes a socket that listens.
  Port(Fd socket);  // NOLINT(google-explicit-constructor): such a socket is a port
  /// `number` 0: any free port. The result is invalid, with errno set, if the port cannot be opened.
  static Port open(std::uint16_t number, const Binding& binding);

  [[nodiscard]] bool valid() const noexcept { return !sockets_.empty(); }
  [[nodiscard]] std::uint16_t number() const { return valid() ? local_port(sockets_.front()) : 0; }
  [[nodiscard]] const std::vector<Fd>& sockets() const noexcept { return sockets_; }
  [[nodiscard]] const Binding& binding() const noexcept { return binding_; }
  /// Like accept_on(), for all sockets.
  [[nodiscard]] Fd accept();

 private:
  static Port open_once(std::uint16_t number, const Binding& binding);

  std::vector<Fd> sockets_;
  Binding binding_;
  std::size_t turn_ = 0;  // A flood at one address must not keep out the callers at another.
};

}  // namespace gossamer
