#pragma once

#include <array>

#include "lib/bootstrap/rendezvous.hpp"
#include "lib/bootstrap/rendezvous_wire.hpp"
#include "lib/membership/group/control_link.hpp"
#include "net/connector.hpp"
#include "net/contact.hpp"
#include "tests/fuzz/script.hpp"

/// What a test needs to play another process.
namespace gossamer::test::fuzz {

namespace wire = rendezvous_wire;

inline std::pair<Fd, Fd> socket_pair() {
  std::array<int, 2> ends{};
  promise(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends.data()) == 0, "a pair of sockets");
  return {Fd(ends[0]), Fd(ends[1])};
}

inline Fd listen_on_loopback() {
  return listen_at(SocketAddress::loopback());
}

/// A connection to a port of this host. It ends by a reset, so that it leaves no port waiting.
class Caller {
 public:
  explicit Caller(std::uint16_t port) : stream(connect(port), 1 << 20) {}
  Caller(Caller&&) = delete;
  ~Caller() { reset_connection(stream); }

  FrameStream stream;

 private:
  static Fd connect(std::uint16_t port) {
    const SocketAddress address = Contact{0, port, {}, {}}.candidates(true).front();
    const Deadline deadline = Deadline::in(60);
    Fd socket;
    while (!socket.valid() && !deadline.expired()) socket = wire::connect_to(address, deadline);
    promise(socket.valid(), "somebody listens");
    return socket;
  }
};

inline Contact some_contact() {
  Contact contact{7, 1, "node", {}};
  contact.addresses = contact.candidates(true);
  return contact;
}

inline const Log kSilent(0, LogLevel::error, -1);

inline Rendezvous rendezvous_of(int rank, int size, std::uint16_t port) {
  return {.rank = rank, .size = size, .job = {}, .address = "127.0.0.1", .ports = {port}, .timeout_seconds = 60};
}

inline wire::Hello hello_of(int rank, int size) {
  return {wire::kVersion, rank, JobName().id, size, 1, static_cast<std::uint64_t>(rank), {}};
}

/// Greets rank 0 of two ranks as rank 1, and waits for the welcome.
inline void take_second_seat(Caller& member) {
  const Deadline deadline = Deadline::in(60);
  member.stream.send(wire::hello, bytes_in(hello_of(1, 2)));
  member.stream.send(wire::response, wire::await_frame(member.stream, deadline).value().payload);
  wire::await_frame(member.stream, deadline);
}

inline group::Identity identity_of(group::NodeId id) {
  group::Identity self;
  self.id = id;
  self.contact = some_contact();
  return self;
}

/// Gives the control link a connection, and returns the other end.
inline FrameStream connect_link(group::ControlLink& link, bool is_outgoing) {
  auto [near, far] = socket_pair();
  link.take_call({0, some_contact(), FrameStream(std::move(near), 0), false,
                  is_outgoing ? group::Purpose::way_back : group::Purpose::link});
  return {std::move(far), group::ControlLink::kLongestFrame};
}

}  // namespace gossamer::test::fuzz
