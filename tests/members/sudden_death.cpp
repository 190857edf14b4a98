// The library calls the functions at the end of this file in place of the system's.
#include "tests/members/sudden_death.hpp"

#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <csignal>
#include <mutex>

#include "base/number.hpp"
#include "lib/membership/group/control_link.hpp"
#include "lib/membership/group/messages.hpp"

namespace gossamer::test {
namespace {

struct Plan {
  std::mutex mutex;
  std::string deed;
  int left = 0;
};

Plan& the_plan() {
  static Plan plan;
  return plan;
}

void before(std::string_view deed) {
  Plan& plan = the_plan();
  const std::lock_guard lock(plan.mutex);
  if (deed == plan.deed && --plan.left == 0) kill(getpid(), SIGKILL);
}

/// What the first frame in these bytes is for. The transport sends no frames.
std::string_view deed_of(Bytes bytes) {
  constexpr std::array kContents = {"", "join", "refusal", "roster", "entry", "farewell", "share", "referral"};
  constexpr std::array kBallots = {"commit", "prepare", "promise", "accept", "accepted", "decided", "gave up"};
  constexpr std::uint32_t kLongestOther = 1024;  // bytes of a frame that is no envelope and no piece of a share
  if (!std::string_view(reinterpret_cast<const char*>(bytes.data()), bytes.size()).starts_with("GSM1")) return "sum";
  try {
    ByteReader reader(bytes);
    const auto [magic, kind, length] = reader.get<std::array<std::uint32_t, 3>>();
    const Bytes payload = reader.take(length);
    if (kind != group::ControlLink::kFirstKind) return length > kLongestOther ? "share" : "other";
    const auto envelope = group::unpack<group::Envelope>(payload);
    const auto* const message = std::get_if<group::Message>(&envelope.content);
    return message != nullptr ? kBallots.at(message->index()) : kContents.at(envelope.content.index());
  } catch (const Error&) {
    return "other";  // an envelope of another version
  }
}

std::atomic<int> proxy = 0;

/// The address at which the proxy takes a connection to `wanted`, in the same family.
sockaddr_in6 at_proxy(const sockaddr& wanted) {
  sockaddr_in6 address{};
  auto& ipv4 = reinterpret_cast<sockaddr_in&>(address);
  const std::uint16_t port = ntohs(reinterpret_cast<const sockaddr_in&>(wanted).sin_port);
  const std::uint32_t host = htonl(0x7F010000U | port);
  ipv4.sin_family = wanted.sa_family;
  ipv4.sin_port = htons(static_cast<std::uint16_t>(proxy));
  if (wanted.sa_family == AF_INET) {
    ipv4.sin_addr.s_addr = host;
  } else {
    address.sin6_addr.s6_addr32[2] = htonl(0xFFFF);
    address.sin6_addr.s6_addr32[3] = host;
  }
  return address;
}

bool goes_by_proxy(const sockaddr& wanted) {
  if (proxy == 0 || (wanted.sa_family != AF_INET && wanted.sa_family != AF_INET6)) return false;
  return ntohs(reinterpret_cast<const sockaddr_in&>(wanted).sin_port) != proxy;
}

}  // namespace

void redirect_to(int proxy_port) {
  proxy = proxy_port;
}

void plan_death(const std::string& plan) {
  if (plan.empty()) return;
  const std::size_t colon = plan.find(':');
  const std::lock_guard lock(the_plan().mutex);
  the_plan().deed = plan.substr(0, colon);
  the_plan().left = parse_number<int>(plan.substr(colon + 1)).value_or(1);
}

}  // namespace gossamer::test

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): the system's names are reserved
#pragma GCC visibility push(default)
extern "C" {

ssize_t sendmsg(int socket, const msghdr* message, int flags) {
  const iovec& first = message->msg_iov[0];
  gossamer::test::before(gossamer::test::deed_of({static_cast<const std::byte*>(first.iov_base), first.iov_len}));
  return syscall(SYS_sendmsg, socket, message, flags);
}

int connect(int socket, const sockaddr* address, socklen_t length) {
  gossamer::test::before("dial");
  if (!gossamer::test::goes_by_proxy(*address)) return static_cast<int>(syscall(SYS_connect, socket, address, length));
  const sockaddr_in6 other = gossamer::test::at_proxy(*address);
  return static_cast<int>(syscall(SYS_connect, socket, &other, length));
}
}
#pragma GCC visibility pop
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
