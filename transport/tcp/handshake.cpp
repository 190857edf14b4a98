#include "transport/tcp/handshake.hpp"

#include <algorithm>
#include <cerrno>
#include <memory>

#include "base/error.hpp"
#include "base/token.hpp"
#include "net/device.hpp"

namespace gossamer::tcp {
namespace {

constexpr std::uint64_t kMagic = 0x7063746D'61736F67;  // "gosamtcp"
constexpr std::uint32_t kHelloIndices = 64;

Acceptor listen_in(const PortRange& ports, const EndpointContext& context, const std::vector<std::string>& devices) {
  // The limit is above the number of connections that all peers make at once.
  const Acceptor::Limits limits{64 + 16 * static_cast<std::size_t>(std::min(context.size, 64)),
                                sizeof(RankHandshakes::Hello)};
  const Binding binding = context.any_other_host ? Binding::to_devices(devices) : Binding::to_loopback();
  return {listen_on_one_of(ports, binding), limits};
}

/// Keeps the addresses that one of the network devices has.
void keep_addresses_of(const std::vector<std::string>& devices, std::vector<SocketAddress>& addresses) {
  if (devices.empty()) return;
  const std::vector<DeviceAddress> all = device_addresses();
  if (all.empty()) return;
  std::erase_if(addresses, [&](const SocketAddress& address) {
    return std::ranges::none_of(all, [&](const DeviceAddress& each) {
      const bool is_chosen = std::ranges::find(devices, each.device()) != devices.end();
      return is_chosen && std::ranges::equal(each.address.ip(), address.ip());
    });
  });
}

}  // namespace

Port listen_on_one_of(const PortRange& ports, const Binding& binding) {
  const std::uint32_t count = ports.second - ports.first + 1U;
  const std::uint64_t begin = random_token() % count;  // Ranks that start together do not all try the same ports.
  for (std::uint32_t i = 0; i < count; ++i) {
    Port listener = Port::open(static_cast<std::uint16_t>(ports.first + (begin + i) % count), binding);
    if (listener.valid()) return listener;
    if (errno != EADDRINUSE && errno != EACCES) break;
  }
  fail(Status::system, "transport tcp: cannot listen on a port from ", ports.first, " to ", ports.second, ": ",
       errno_text(errno));
}

Contact contact_on(const std::vector<std::string>& devices, std::uint16_t port) {
  Contact contact = Contact::of_listener(port, devices.empty() ? "" : devices.front());
  keep_addresses_of(devices, contact.addresses);
  return contact;
}

void expect_addresses(const Contact& contact, const std::vector<std::string>& devices) {
  if (devices.empty() || !contact.addresses.empty()) return;
  fail(Status::argument, "transport tcp: ", devices.front(), " is no network device of this host with an IP address");
}

Handshakes::Handshakes(const EndpointContext& context, const PortRange& ports, const std::vector<std::string>& devices)
    : rank_(context.rank),
      acceptor_(listen_in(ports, context, devices)),
      self_(contact_on(devices, acceptor_.port())),
      ranks_(acceptor_, self_.token, context.secret, context.timeout_seconds, context.tls),
      answer_(random_token()),
      peers_(static_cast<std::size_t>(context.size)) {
  expect_addresses(self_, devices);
  std::erase_if(self_.addresses, [this](const auto& each) { return !acceptor_.listener().binding().includes(each); });
}

std::vector<std::byte> Handshakes::address() const {
  Blob bytes;
  append(bytes, kMagic);
  append(bytes, answer_);
  append_bytes(bytes, self_.blob());
  return bytes;
}

void Handshakes::connect(int peer, Bytes address, bool same_host) {
  ByteReader reader(address);
  if (address.size() != 2 * sizeof(std::uint64_t) + Contact::kBlobBytes || reader.get<std::uint64_t>() != kMagic) {
    fail(Status::argument, "transport tcp: rank ", peer, " sent ", address.size(),
         " bytes that are no tcp address; all ranks must use the same transport");
  }
  const auto answer = reader.get<std::uint64_t>();
  const Contact contact = Contact::from_blob(reader.take(Contact::kBlobBytes));
  if (peer < rank_ && same_host) return;
  using Turn = RankHandshakes::Turn;
  const Turn turn = same_host ? Turn::only : peer < rank_ ? Turn::second : Turn::first;
  const Peer& to = peers_.at(static_cast<std::size_t>(peer)) = {{contact.token, rank_, 0}, answer};
  ranks_.connect(peer, contact.candidates(same_host), to.hello, to.answer, turn);
}

bool Handshakes::connect_again(int peer, const Fd& socket) {
  const SocketAddress other = peer_address(socket);
  if (other.length == 0) return false;
  Peer& to = peers_[static_cast<std::size_t>(peer)];
  ++to.hello.index;
  ranks_.connect(peer, {other}, to.hello, to.answer, RankHandshakes::Turn::only);
  return true;
}

std::vector<StreamSource::Arrival> Handshakes::step() {
  const auto admit = [this](int peer, std::uint32_t index) {
    const bool is_other_rank = peer >= 0 && peer < std::ssize(peers_) && peer != rank_;
    return is_other_rank && index < kHelloIndices ? std::optional(answer_) : std::nullopt;
  };
  std::vector<Arrival> arrivals;
  for (RankHandshakes::Outcome& each : ranks_.step(admit)) {
    std::unique_ptr<Stream> stream = each.no_route.empty() ? Stream::after_handshake(std::move(each.stream)) : nullptr;
    arrivals.push_back({each.rank, std::move(stream), each.is_first_outgoing, std::move(each.no_route)});
  }
  return arrivals;
}

}  // namespace gossamer::tcp
