#include "tests/support/reserved_port.hpp"

#include <doctest/doctest.h>

#include <cerrno>
#include <set>

#include "net/socket.hpp"

namespace gossamer::test::reserved_port_test {
namespace {

/// Whether the kernel refuses the port to a socket that wants it alone, as that of another reservation does.
bool is_held(std::uint16_t port) {
  const Fd other(socket(AF_INET, SOCK_STREAM, 0));
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  return bind(other.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 && errno == EADDRINUSE;
}

}  // namespace

TEST_CASE("a reserved port is held before rank 0 listens on it, and between its listeners") {
  const ReservedPort port;
  CHECK(is_held(port));
  CHECK(listen_on(port).valid());
  CHECK(is_held(port));
  CHECK(listen_at(SocketAddress::loopback().with_port(port)).valid());
  CHECK(is_held(port));
}

TEST_CASE("a reservation of several ports holds each of them") {
  const ReservedPort three(3);
  for (int i = 0; i < 3; ++i) CHECK(is_held(three.number(i)));
}

TEST_CASE("reservations share no port, and lie below the ports that the library derives") {
  const std::vector<ReservedPort> ports(500);  // Of so many random numbers some would be equal.
  const std::set<std::uint16_t> numbers(ports.begin(), ports.end());
  CHECK(numbers.size() == ports.size());
  CHECK(*numbers.rbegin() < 20000);
}

}  // namespace gossamer::test::reserved_port_test
