#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/bytes.hpp"
#include "base/deadline.hpp"
#include "base/error.hpp"
#include "net/frame_stream.hpp"

/// What the ranks of a rendezvous say, as frames of a FrameStream.
///
/// *At the root's port* a member sends hello, and then a response to the root's challenge. The member is now a child of
/// the root, unless it gets an invitation to another parent. It answers that by attached, and leaves; or by unattached,
/// and stays.
///
/// Where the root may listen on several ports, it speaks first, by ready. Behind the other ports may be programs of
/// anybody, such as UCX, which ends a process that gets bytes it does not expect: members say nothing to them.
///
/// *At another parent's port* the parent speaks first for the same reason, by ready. The child sends an Attachment as
/// its response, which the parent answers by attached.
///
/// With a secret all frames but ready go by TLS.
///
/// *Down the tree* go welcome when all ranks have come, and one result for each allgather(). A parent that waits for
/// long in an exchange says present. In place of any frame, and as its last one, a parent may send a failure, which
/// has the same form in all versions.
///
/// *Up the tree* go blobs, of which the last frame of a subtree is last_blobs, and left when a child has gone. Only
/// the root decides what follows from these, so that all ranks fail alike.
namespace gossamer::rendezvous_wire {

enum Kind : std::uint32_t {
  hello = 1,
  welcome = 2,
  blobs = 3,
  result = 4,
  failure = 5,
  challenge = 6,
  response = 7,
  ready = 8,
  invitation = 10,
  attached = 11,
  unattached = 12,
  last_blobs = 13,
  left = 14,
  present = 15
};

constexpr std::uint32_t kVersion = 6;

/// An address without its port. Addresses of IPv4 have the form in which IPv6 shows them.
using Ip = std::array<std::byte, 16>;

struct Hello {
  std::uint32_t version;  ///< first in all versions
  std::int32_t rank;
  std::uint64_t job;
  std::int32_t size;
  std::uint32_t port;   ///< on which the member listens for children; 0 in a star
  std::uint64_t token;  ///< Children must say this random number. By it the root also knows a member that returns.
  std::array<char, 128> job_words;  ///< for messages; cut if longer
  Ip root{};                        ///< The member has dialled this address.
};

/// The response to a challenge repeats the challenge.
struct Challenge {
  std::uint64_t number;  ///< It is random, so that a recorded handshake cannot take a rank's place.
  Ip member;             ///< The root sees the member at this address.
};

struct Invitation {
  std::uint32_t seat;
  std::uint32_t depth;  ///< of the seat; the root's is 0
  std::uint64_t token;  ///< of the parent, like all that follows
  std::int32_t rank;
  std::uint16_t port;
  std::uint16_t is_beside_root;  ///< If 1, the parent runs on the root's host, and is to be reached as the root is.
  std::array<char, 72> address;  ///< from which it has reached the root: "10.0.0.3:4242"
};

struct Attachment {
  std::uint64_t token;  ///< of the parent
  std::uint32_t seat;
  std::int32_t rank;
};

struct Left {
  std::uint32_t seat;
  std::int32_t parent;  ///< This rank has lost the child.
};

/// It stands before each blob in a frame of blobs.
struct BlobHead {
  std::int32_t rank;
  std::uint32_t bytes;
};

/// Bytes of a hello in any version.
constexpr std::size_t kLargestHello = 1024;
constexpr std::size_t kLargestBlob = std::size_t{1} << 20;
/// Bytes of a failure: the status, then the sentence.
constexpr std::size_t kLargestFailure = 4096;
/// How much longer a child waits than its parent, so that it hears the parent's sentence, which names the missing
/// ranks.
constexpr double kGraceSeconds = 1;
/// So long a rank holds blobs back in an exchange, to send all those of its subtree in one frame. After that it sends
/// blobs as they come, so that the root knows who is missing.
constexpr double kHoldingSeconds = 0.05;
/// So long a member waits for each address: the next may answer where this one swallows packets.
constexpr double kConnectingSeconds = 3;

/// The call of the rank that gets this frame fails with the same status and sentence.
void send_failure(FrameStream& stream, const Error& error);
/// The error in the payload of a failure.
Error error_in(Bytes payload);

/// The numeric host in a SocketAddress::text(). An address of IPv4 gets its own form, which hosts without IPv6 need.
std::string host_in(std::string_view address);
/// Says whether the other side of a connection runs on this host.
bool is_within_host(const Fd& socket);
/// Returns the address at which this side of a connection sees the other side.
Ip peer_ip(const Fd& socket);
/// `seen` is the other side's peer_ip(). Returns what Bootstrap::outer_address() says.
SocketAddress outer_address(const Fd& socket, const Ip& seen);
/// Invalid, with errno set, if no connection comes about within `deadline` and within kConnectingSeconds.
Fd connect_to(const SocketAddress& address, const Deadline& deadline);

/// Like wait_for(), but for a moment at most. Throws like expect_no_interruption().
void wait_a_moment(std::span<pollfd> descriptors, const Deadline& deadline);
/// Sends what the socket takes, and returns what to wait for until the stream can go on.
pollfd flushed(FrameStream& stream);
/// Waits for the next frame. Returns nothing when the connection or the time has ended. Throws as next() does.
std::optional<Frame> await_frame(FrameStream& stream, const Deadline& deadline);

/// Adds the likely cause to the error of a rank whose kernel repeats a packet in vain.
Error with_lost_packets(const Error& error);

}  // namespace gossamer::rendezvous_wire
