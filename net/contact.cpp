#include "net/contact.hpp"

#include <net/if.h>
#include <netinet/in.h>

#include <algorithm>

#include "base/blob.hpp"
#include "base/error.hpp"
#include "base/host_name.hpp"
#include "base/token.hpp"
#include "net/device.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kMostAddresses = 8;
constexpr std::size_t kHostBytes = 64;

/// When to try an address: 0 first, then 1 to 3; −1 never.
int turn_of(const DeviceAddress& entry, std::string_view interface) {
  if ((entry.flags & IFF_UP) == 0) return -1;
  if (interface == entry.label) return 0;
  // Where routers lead to each host, its address is on the loopback device.
  if ((entry.flags & IFF_LOOPBACK) != 0) return entry.address.is_local_only() ? -1 : 3;
  return entry.address.is_ipv6() ? 2 : 1;
}

std::vector<SocketAddress> addresses_of_host(std::string_view interface, const Binding& binding) {
  std::vector<DeviceAddress> all = device_addresses();
  std::erase_if(all, [&](const DeviceAddress& each) { return !binding.includes(each.address); });
  std::vector<SocketAddress> addresses;
  for (int turn = 0; turn <= 3; ++turn) {
    for (const DeviceAddress& entry : all) {
      if (turn_of(entry, interface) == turn && addresses.size() < kMostAddresses) addresses.push_back(entry.address);
    }
  }
  return addresses;
}

}  // namespace

Contact Contact::of_listener(std::uint16_t port, std::string_view interface, const Binding& binding) {
  return {random_token(), port, host_name().substr(0, kHostBytes), addresses_of_host(interface, binding)};
}

void Contact::add_outer_address(const SocketAddress& address) {
  const SocketAddress outer = address.neutral().with_port(0);
  if (outer.length == 0 || outer.is_local_only()) return;
  if (std::ranges::any_of(addresses, [&](const SocketAddress& each) { return each.has_ip_of(outer); })) return;
  if (addresses.size() == kMostAddresses) addresses.pop_back();
  addresses.push_back(outer);
}

std::string Contact::addresses_text() const {
  std::string text;
  for (const SocketAddress& address : candidates(false)) text += (text.empty() ? "" : ", ") + address.text();
  return text.empty() ? "no address" : text;
}

std::vector<std::byte> Contact::short_blob() const {
  Blob bytes;
  append(bytes, token);
  append(bytes, port);
  append_text(bytes, std::string_view(host).substr(0, kHostBytes));
  append_number(bytes, addresses.size());
  for (const SocketAddress& address : addresses) {
    append_number(bytes, address.is_ipv6() ? 6 : 4);
    append_bytes(bytes, address.ip());
  }
  return bytes;
}

std::vector<std::byte> Contact::blob() const {
  std::vector<std::byte> bytes = short_blob();
  bytes.resize(kBlobBytes);
  return bytes;
}

Contact Contact::from_blob(Bytes blob) {
  ByteReader reader(blob);
  Contact contact;
  contact.token = reader.get<std::uint64_t>();
  contact.port = reader.get<std::uint16_t>();
  contact.host = take_text(reader);
  const std::uint64_t count = take_number(reader);
  if (contact.host.size() > kHostBytes || count > kMostAddresses) {
    fail(Status::corrupt, "a contact has a name of ", contact.host.size(), " bytes and ", count, " addresses");
  }
  for (std::size_t i = 0; i < count; ++i) {
    const std::uint64_t version = take_number(reader);
    if (version != 4 && version != 6) fail(Status::corrupt, "an address says it is IP version ", version);
    const Bytes raw = reader.take(version == 6 ? sizeof(in6_addr) : sizeof(in_addr));
    contact.addresses.push_back(SocketAddress::of_ip(raw));
  }
  return contact;
}

std::vector<SocketAddress> Contact::candidates(bool same_host) const {
  std::vector<SocketAddress> all;
  // Not ::1, which a port that is bound to the loopback leaves free: a stranger could take the call there.
  if (same_host) all.push_back(SocketAddress::loopback());
  all.insert(all.end(), addresses.begin(), addresses.end());
  for (SocketAddress& address : all) address = address.with_port(port);
  return all;
}

}  // namespace gossamer
