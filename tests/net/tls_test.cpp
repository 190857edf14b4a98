// What one end of TLS puts on the wire, read by the layout of RFC 8446.
#include "net/tls.hpp"

#include <doctest/doctest.h>

#include <vector>

namespace gossamer::test::tls_test {
namespace {

using Blob = std::vector<std::byte>;

constexpr std::size_t kHeadBytes = 5;
constexpr std::size_t kTypeAndTagBytes = 17;
constexpr std::size_t kKeyUpdateBytes = 5;

Blob take_output(Tls& end) {
  Blob bytes(end.output().begin(), end.output().end());
  end.clear_output();
  return bytes;
}

/// For each record "U" if it has the length of a KeyUpdate, and else a dot.
std::string kinds_of(Bytes records) {
  std::string kinds;
  while (!records.empty()) {
    const std::size_t length = 256 * static_cast<std::size_t>(records[3]) + static_cast<std::size_t>(records[4]);
    kinds += length == kKeyUpdateBytes + kTypeAndTagBytes ? 'U' : '.';
    records = records.subspan(kHeadBytes + length);
  }
  return kinds;
}

struct Ends {
  explicit Ends(std::uint64_t records_for_each_key)
      : client(Secret(key_from("sixteen letters!"), Secret::Origin::given), TlsRole::client, records_for_each_key),
        server(Secret(key_from("sixteen letters!"), Secret::Origin::given), TlsRole::server, records_for_each_key) {
    for (int turn = 0; turn < 2; ++turn) {
      client.shake_hands();
      server.feed(take_output(client));
      server.shake_hands();
      client.feed(take_output(server));
    }
  }

  Tls client;
  Tls server;
};

TEST_CASE("no key of TLS makes more records than it may, and the reader need not answer") {
  Ends ends(3);
  for (const auto& [writer, reader] : {std::pair(&ends.client, &ends.server), std::pair(&ends.server, &ends.client)}) {
    const Blob plain(6 * 16384 + 100, std::byte{7});
    writer->encrypt(Bytes(plain).first(100));
    writer->encrypt(Bytes(plain).subspan(100));
    const Blob records = take_output(*writer);
    CHECK(kinds_of(records) == "...U...U.");
    reader->feed(records);
    Blob read(plain.size());
    CHECK(reader->decrypt(read) == plain.size());
    CHECK(read == plain);
    CHECK(reader->output().empty());
  }
}

TEST_CASE("a wrong secret is told by the alert decrypt_error, and no other alert counts as a wrong secret") {
  Tls client(Secret(key_from("sixteen letters!"), Secret::Origin::given), TlsRole::client);
  Tls server(Secret(key_from("sixteen letters?"), Secret::Origin::given), TlsRole::server);
  client.shake_hands();
  server.feed(take_output(client));
  CHECK_THROWS_AS(server.shake_hands(), WrongSecretError);
  Blob alert = take_output(server);
  REQUIRE(alert.size() == kHeadBytes + 2);
  CHECK(alert.back() == std::byte{51});
  SUBCASE("decrypt_error") {
    client.feed(alert);
    CHECK_THROWS_AS(client.shake_hands(), WrongSecretError);
  }
  SUBCASE("illegal_parameter") {
    alert.back() = std::byte{47};
    client.feed(alert);
    try {
      client.shake_hands();
      FAIL("the alert is not noticed");
    } catch (const Error& error) {
      CHECK(dynamic_cast<const WrongSecretError*>(&error) == nullptr);
      CHECK(error.what() == doctest::Contains("illegal parameter"));
    }
  }
}

}  // namespace
}  // namespace gossamer::test::tls_test
