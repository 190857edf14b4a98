#include "transport/tcp/door.hpp"

#include <ifaddrs.h>
#include <netinet/in.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <memory>

#include "base/token.hpp"

namespace gossamer::tcp {
namespace {

constexpr std::uint64_t kMagic = 0x7063746D'61736F67;  // "gosamtcp"
constexpr std::uint32_t kHello = 1;
constexpr std::uint32_t kWelcome = 2;
constexpr std::uint32_t kMostLines = 64;
constexpr int kNobody = -1;

template <typename Value>
std::vector<std::byte> bytes_of(const Value& value) {
  std::vector<std::byte> bytes(sizeof value);
  std::memcpy(bytes.data(), &value, sizeof value);
  return bytes;
}

Fd listen_in(const PortRange& ports) {
  if (Fd listener = listen_within(ports); listener.valid()) return listener;
  fail(Status::system, "transport tcp: cannot listen on a port from ", ports.first, " to ", ports.second, ": ",
       errno_text(errno));
}

bool is_equal(const SocketAddress& one, const sockaddr* other) {
  if (other == nullptr || other->sa_family != one.storage.ss_family) return false;
  if (other->sa_family == AF_INET6) {
    return std::memcmp(&reinterpret_cast<const sockaddr_in6&>(one.storage).sin6_addr,
                       &reinterpret_cast<const sockaddr_in6*>(other)->sin6_addr, sizeof(in6_addr)) == 0;
  }
  return reinterpret_cast<const sockaddr_in&>(one.storage).sin_addr.s_addr ==
         reinterpret_cast<const sockaddr_in*>(other)->sin_addr.s_addr;
}

/// Leaves those that one of the network devices has.
void keep_addresses_of(const std::vector<std::string>& devices, std::vector<SocketAddress>& addresses) {
  ifaddrs* list = nullptr;
  if (devices.empty() || getifaddrs(&list) != 0) return;
  const std::unique_ptr<ifaddrs, decltype(&freeifaddrs)> owner(list, freeifaddrs);
  std::erase_if(addresses, [&](const SocketAddress& address) {
    for (const ifaddrs* entry = list; entry != nullptr; entry = entry->ifa_next) {
      const std::string label = entry->ifa_name;  // of a second address perhaps "eth0:1"
      const bool is_chosen = std::ranges::find(devices, label.substr(0, label.find(':'))) != devices.end();
      if (is_chosen && is_equal(address, entry->ifa_addr)) return false;
    }
    return true;
  });
}

}  // namespace

Door::Door(int rank, int size, const PortRange& ports, const std::vector<std::string>& devices)
    : rank_(rank),
      size_(size),
      listener_(listen_in(ports)),
      self_(Contact::of_listener(local_port(listener_), devices.empty() ? "" : devices.front())),
      answer_(random_token()),
      peers_(static_cast<std::size_t>(size)) {
  keep_addresses_of(devices, self_.addresses);
  if (!devices.empty() && self_.addresses.empty()) {
    fail(Status::argument, "transport tcp: ", devices.front(), " is no network device of this host with an IP address");
  }
}

std::vector<std::byte> Door::address() const {
  std::vector<std::byte> bytes(2 * sizeof(std::uint64_t) + Contact::kBlobBytes);
  ByteWriter writer(bytes);
  writer.put(kMagic);
  writer.put(answer_);
  writer.put_bytes(self_.blob());
  return bytes;
}

void Door::dial(int peer, Bytes address, bool same_host) {
  ByteReader reader(address);
  if (address.size() != 2 * sizeof(std::uint64_t) + Contact::kBlobBytes || reader.get<std::uint64_t>() != kMagic) {
    fail(Status::argument, "transport tcp: rank ", peer, " sent ", address.size(),
         " bytes that are no tcp address; all ranks must use the same transport");
  }
  const auto answer = reader.get<std::uint64_t>();
  const Contact contact = Contact::from_blob(reader.take(Contact::kBlobBytes));
  if (peer < rank_) return;  // which dials this rank
  peers_.at(static_cast<std::size_t>(peer)) = {contact.token, answer};
  call(peer, true, contact.candidates(same_host));
}

void Door::dial_again(int peer, const Fd& socket) {
  SocketAddress other;
  other.length = sizeof other.storage;
  if (getpeername(socket.get(), reinterpret_cast<sockaddr*>(&other.storage), &other.length) != 0) return;
  call(peer, false, {other});
}

void Door::call(int peer, bool first, std::vector<SocketAddress> candidates) {
  Peer& to = peers_[static_cast<std::size_t>(peer)];
  const Hello hello{to.token, rank_, static_cast<std::uint32_t>(to.lines++)};
  calls_.push_back(
      {peer, first,
       Connector(std::move(candidates), Frame{kHello, bytes_of(hello)}, Frame{kWelcome, bytes_of(to.answer)})});
}

std::vector<Arrival> Door::step() {
  std::vector<Arrival> arrivals;
  for (std::size_t i = 0; i < calls_.size();) {
    Call& call = calls_[i];
    std::optional<FrameStream> stream = call.dialer.step();
    if (!stream && !call.dialer.failed()) {
      ++i;
      continue;
    }
    const std::string no_route = stream ? "" : call.dialer.report();
    arrivals.push_back({call.peer, call.first, stream ? std::move(*stream) : FrameStream({}, 0), no_route});
    calls_.erase(calls_.begin() + static_cast<std::ptrdiff_t>(i));
  }
  admit(arrivals);
  return arrivals;
}

void Door::admit(std::vector<Arrival>& arrivals) {
  // More than all peers' connections that come at once: then the oldest go, who have said nothing for long.
  const std::size_t most = 64 + 16 * static_cast<std::size_t>(std::min(size_, 64));
  for (Fd socket = accept_on(listener_); socket.valid(); socket = accept_on(listener_)) {
    if (strangers_.size() == most) strangers_.erase(strangers_.begin());
    strangers_.emplace_back(std::move(socket), sizeof(Hello));
  }
  for (std::size_t i = 0; i < strangers_.size();) {
    const std::optional<int> peer = judge(strangers_[i]);
    if (!peer) {
      ++i;
      continue;
    }
    if (*peer != kNobody) arrivals.push_back({*peer, false, std::move(strangers_[i])});
    strangers_.erase(strangers_.begin() + static_cast<std::ptrdiff_t>(i));
  }
}

/// Who has connected; nothing as long as that is not known.
std::optional<int> Door::judge(FrameStream& stranger) {
  std::optional<Frame> frame;
  try {
    frame = stranger.next();
  } catch (const Error&) {
    return kNobody;  // what no Gossamer rank sends
  }
  if (!frame) return stranger.ended() ? std::optional(kNobody) : std::nullopt;
  if (frame->kind != kHello || frame->payload.size() != sizeof(Hello)) return kNobody;
  const auto hello = ByteReader(frame->payload).get<Hello>();
  if (hello.token != self_.token || hello.rank < 0 || hello.rank >= rank_ || hello.line >= kMostLines) return kNobody;
  // A rank tries several addresses at once, and goes on with the one that is answered.
  std::uint64_t& lines = peers_[static_cast<std::size_t>(hello.rank)].lines;
  const std::uint64_t line = std::uint64_t{1} << hello.line;
  if ((lines & line) != 0) return kNobody;
  lines |= line;
  stranger.send(kWelcome, bytes_of(answer_));
  return hello.rank;
}

std::vector<pollfd> Door::waits_for() const {
  std::vector<pollfd> ready = {{listener_.get(), POLLIN, 0}};
  for (const FrameStream& stranger : strangers_) ready.push_back({stranger.fd(), POLLIN, 0});
  for (const Call& call : calls_) call.dialer.add_to(ready);
  return ready;
}

}  // namespace gossamer::tcp
