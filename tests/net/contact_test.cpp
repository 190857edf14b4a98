#include "net/contact.hpp"

#include <doctest/doctest.h>

#include <random>
#include <vector>

#include "base/error.hpp"
#include "net/device.hpp"

namespace gossamer::contact_test {
namespace {

TEST_CASE("a contact survives its blob, whose size never varies") {
  const Contact contact = Contact::of_listener(4242, "lo");
  const std::vector<std::byte> blob = contact.blob();
  CHECK(blob.size() == Contact::kBlobBytes);
  const Contact copy = Contact::from_blob(blob);
  CHECK(Contact::from_blob(contact.short_blob()).blob() == blob);
  CHECK(copy.token == contact.token);
  CHECK(copy.host == contact.host);
  REQUIRE(!copy.addresses.empty());
  CHECK(copy.candidates(false).at(0).text() == "127.0.0.1:4242");
  CHECK(copy.candidates(true).at(0).text() == "127.0.0.1:4242");
  CHECK(copy.candidates(false).size() == contact.addresses.size());
}

TEST_CASE("a contact made of random bytes is refused or harmless") {
  const unsigned seed = std::random_device{}();
  CAPTURE(seed);
  std::mt19937 random(seed);
  int refused = 0;
  for (int trial = 0; trial < 2000; ++trial) {
    std::vector<std::byte> blob(random() % (Contact::kBlobBytes + 1));
    for (std::byte& byte : blob) byte = static_cast<std::byte>(random());
    try {
      const Contact contact = Contact::from_blob(blob);
      CHECK(contact.addresses.size() <= 8);
    } catch (const Error& error) {
      ++refused;
      CHECK(error.status() == Status::corrupt);
    }
  }
  CHECK(refused > 1000);
}

TEST_CASE("a connection within the host goes over no network device, whatever the address") {
  const Fd listener = listen_on(0);
  const Contact contact = Contact::of_listener(local_port(listener), "");
  for (const SocketAddress& address : contact.candidates(true)) {
    const Fd socket = start_connect(address);
    CAPTURE(address.text());
    CHECK(local_device(socket.get()).empty());
  }
  CHECK(local_device(-1).empty());
}

}  // namespace
}  // namespace gossamer::contact_test
