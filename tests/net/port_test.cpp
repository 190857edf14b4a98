// Where ports take calls. Another program may listen on the same port at another address, so only the kernel can tell
// where a port does not.
#include "net/port.hpp"

#include <doctest/doctest.h>

#include <set>

#include "net/contact.hpp"
#include "net/device.hpp"

namespace gossamer::test::port_test {
namespace {

using Texts = std::set<std::string>;

SocketAddress address_of(const std::string& numbers) {
  return numeric_address(numbers).at(0);
}

std::string numbers_of(const SocketAddress& address) {
  const std::string text = address.text();
  const std::size_t bracket = address.is_ipv6() ? 1 : 0;
  return text.substr(bracket, text.rfind(':') - 2 * bracket);
}

Texts bound_addresses(const Binding& binding) {
  const Port port = Port::open(0, binding);
  REQUIRE(port.valid());
  Texts texts;
  for (const Fd& socket : port.sockets()) {
    CHECK(local_port(socket) == port.number());
    texts.insert(numbers_of(local_address(socket)));
  }
  return texts;
}

bool is_everywhere(const Texts& texts) {
  return texts == Texts{"::"} || texts == Texts{"0.0.0.0"};
}

TEST_CASE("an address is public unless RFC 1918, 3927, 4193 or 4291 keeps it within a site") {
  for (const char* inner : {"10.0.0.0", "10.255.255.255", "172.16.0.0", "172.31.255.255", "192.168.0.1", "169.254.3.4",
                            "127.0.1.1", "::1", "fe80::1", "fc00::1", "fdff::1", "::ffff:10.1.2.3"}) {
    CHECK_MESSAGE(!address_of(inner).is_public(), doctest::String(inner));
  }
  for (const char* outer : {"9.255.255.255", "11.0.0.0", "172.15.255.255", "172.32.0.0", "192.167.0.1", "192.169.0.1",
                            "169.253.0.1", "100.64.0.1", "2001:db8::1", "fbff::1", "a00::1", "::ffff:198.51.100.1"}) {
    CHECK_MESSAGE(address_of(outer).is_public(), doctest::String(outer));
  }
}

TEST_CASE("a port for callers listens at the address that they call") {
  CHECK(bound_addresses(Binding::to_host("127.0.0.1")) == Texts{"127.0.0.1"});
  for (const std::string& each : bound_addresses(Binding::to_host("localhost")))
    CHECK(address_of(each).is_local_only());
  for (const SocketAddress& own : Contact::of_listener(0, "").addresses) {
    CHECK(bound_addresses(Binding::to_host(numbers_of(own))) == Texts{numbers_of(own)});
  }
}

TEST_CASE("a port for callers listens everywhere if they call a router") {
  CHECK(is_everywhere(bound_addresses(Binding::to_host("203.0.113.7"))));
}

TEST_CASE("a port of a device listens at that device and at the loopback, and its contact shows no other address") {
  for (const DeviceAddress& named : device_addresses()) {
    Texts expected = {"127.0.0.1"};
    for (const DeviceAddress& each : device_addresses()) {
      if (each.device() == named.device()) expected.insert(numbers_of(each.address));
    }
    const Binding binding = Binding::to_devices({named.device()});
    const Texts bound = bound_addresses(binding);
    CHECK(bound.contains("127.0.0.1"));
    CHECK(std::ranges::includes(expected, bound));
    CHECK((named.address.is_ipv6() || bound.contains(numbers_of(named.address))));
    for (const SocketAddress& shown : Contact::of_listener(1, "", binding).addresses) {
      CHECK(expected.contains(numbers_of(shown)));
    }
  }
}

TEST_CASE("callers try only addresses that the port holds, so no stranger can take a call and hear a token") {
  std::vector bindings = {Binding::to_loopback()};
  for (const DeviceAddress& each : device_addresses()) bindings.push_back(Binding::to_devices({each.device()}));
  for (const Binding& binding : bindings) {
    const Port port = Port::open(0, binding);
    for (const SocketAddress& called : Contact::of_listener(port.number(), "", port.binding()).candidates(true)) {
      CHECK_MESSAGE(!listen_at(called).valid(), called.text());
    }
  }
}

TEST_CASE("a port takes calls at each of its addresses, and is not opened if one of them is taken") {
  const Binding both{{address_of("127.0.0.1"), address_of("127.0.0.2")}};
  Port port = Port::open(0, both);
  for (const SocketAddress& address : both.addresses) {
    const Fd caller = start_connect(address.with_port(port.number()));
    std::vector<pollfd> ready;
    for (const Fd& socket : port.sockets()) ready.push_back({socket.get(), POLLIN, 0});
    wait_for(ready, 60);
    CHECK(local_address(port.accept()).has_ip_of(address));
  }
  const Fd taken = listen_at(both.addresses.back());
  const bool is_opened = Port::open(local_port(taken), both).valid();
  const int error = errno;
  CHECK_FALSE(is_opened);
  CHECK(error == EADDRINUSE);
}

}  // namespace
}  // namespace gossamer::test::port_test
