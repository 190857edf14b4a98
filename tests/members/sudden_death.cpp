// The library calls the functions at the end of this file in place of the system's.
#include "tests/members/sudden_death.hpp"

#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <mutex>

#include "base/number.hpp"
#include "lib/membership/group/line.hpp"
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

/// What the first frame in these bytes is for.
std::string_view deed_of(Bytes bytes) {
  constexpr std::array kContents = {"", "knock", "refusal", "roster", "entry", "farewell", "share", "trial"};
  constexpr std::array kBallots = {"summed", "prepare", "promise", "accept", "accepted", "decided"};
  constexpr std::uint32_t kLongestOther = 1024;  // bytes of a frame that is no envelope and no piece of a share
  try {
    ByteReader reader(bytes);
    const auto [magic, kind, length] = reader.get<std::array<std::uint32_t, 3>>();
    const Bytes payload = reader.take(length);
    if (kind != group::Line::kFirstKind) return length > kLongestOther ? "share" : "other";
    const auto envelope = group::unpack<group::Envelope>(payload);
    const auto* const message = std::get_if<group::Message>(&envelope.content);
    return message != nullptr ? kBallots.at(message->index()) : kContents.at(envelope.content.index());
  } catch (const Error&) {
    return "other";  // the rest of a frame
  }
}

}  // namespace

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

ssize_t send(int socket, const void* data, size_t bytes, int flags) {
  gossamer::test::before(gossamer::test::deed_of({static_cast<const std::byte*>(data), bytes}));
  return sendto(socket, data, bytes, flags, nullptr, 0);
}

ssize_t sendmsg(int socket, const msghdr* message, int flags) {
  gossamer::test::before("sum");
  return syscall(SYS_sendmsg, socket, message, flags);
}

int connect(int socket, const sockaddr* address, socklen_t length) {
  gossamer::test::before("dial");
  return static_cast<int>(syscall(SYS_connect, socket, address, length));
}
}
#pragma GCC visibility pop
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
