#include "lib/bootstrap/rendezvous_branch.hpp"

#include "base/host_name.hpp"

#include <algorithm>
#include <cerrno>
#include <optional>
#include <string>
#include <utility>

namespace gossamer {
namespace {

namespace wire = rendezvous_wire;

/// Children call a parent where the root sees it, but a parent on the root's host where they have called the root.
Acceptor listen_for_children(const Rendezvous& rendezvous, const Fd& root) {
  constexpr std::size_t kMostStrangers = 64;
  const Binding binding =
      wire::is_within_host(root) ? Binding::to_host(rendezvous.address) : Binding{{local_address(root)}};
  Port listener = Port::open(0, binding);
  if (!listener.valid()) {
    fail(Status::system, "rank ", rendezvous.rank, " cannot listen on ", host_name(), ": ", errno_text(errno));
  }
  return {std::move(listener), {kMostStrangers, sizeof(wire::Attachment), /*yields_descriptors=*/true}};
}

Fd connect_to_parent(const wire::Invitation& invitation, const Fd& root, const Deadline& deadline) {
  const std::string host =
      wire::host_in(invitation.is_beside_root != 0 ? peer_address(root).text() : invitation.address.data());
  int error = 0;
  const std::vector<SocketAddress> addresses = resolve(host, invitation.port, error);
  if (addresses.empty()) fail(Status::system, host, ": ", gai_strerror(error));
  Fd socket = wire::connect_to(addresses.front(), deadline);
  error = errno;
  if (!socket.valid()) fail(Status::system, addresses.front().text(), ": ", errno_text(error));
  return socket;
}

void await_parent(FrameStream& stream, wire::Kind kind, const Deadline& deadline) {
  const std::optional<Frame> frame = wire::await_frame(stream, deadline);
  if (!frame) fail(Status::peer, stream.ended() ? "it closed the connection" : "it did not answer");
  if (frame->kind != kind) fail(Status::corrupt, "somebody else answers there");
}

}  // namespace

RendezvousBranch::RendezvousBranch(const Rendezvous& rendezvous, std::uint64_t token, const Fd& root)
    : secret_(rendezvous.secret), token_(token), acceptor_(listen_for_children(rendezvous, root)) {}

void RendezvousBranch::serve(RendezvousChildren& children) {
  const auto handshake = [&](Acceptor::Connection& connection) { return settled(connection, children); };
  acceptor_.serve(handshake);
  acceptor_.accept(handshake, [this](Acceptor::Connection& connection) {
    connection.stream.send(wire::ready, {});
    connection.stream.encrypt(secret_, TlsRole::server);
  });
}

/// Reads what has come. Returns true if the connection is then a child's, turned away, or closed by the other side.
bool RendezvousBranch::settled(Acceptor::Connection& connection, RendezvousChildren& children) const {
  try {
    const std::optional<Frame> frame = connection.stream.next();
    if (!frame) return connection.stream.ended();
    const auto claim = ByteReader(frame->payload).get<wire::Attachment>();
    if (frame->kind != wire::response || claim.token != token_) return true;
    connection.stream.send(wire::attached, {});
    children.add({claim.seat, claim.rank, std::move(connection.stream)});
  } catch (const Error&) {  // No member sends such bytes.
  }
  return true;
}

FrameStream attach_to_branch(const Rendezvous& rendezvous, const wire::Invitation& invitation, const Fd& root,
                             const Deadline& deadline) {
  // The parent answers only when it has reached its own parent, or has given that up.
  constexpr double kAnswerSeconds = 3 * wire::kConnectingSeconds;
  FrameStream stream(connect_to_parent(invitation, root, deadline), wire::kLargestFailure);
  const Deadline patience = Deadline::in(std::min(kAnswerSeconds, deadline.remaining_seconds()));
  await_parent(stream, wire::ready, patience);
  stream.encrypt(rendezvous.secret, TlsRole::client);
  stream.send(wire::response, bytes_in(wire::Attachment{invitation.token, invitation.seat, rendezvous.rank}));
  await_parent(stream, wire::attached, patience);
  return stream;
}

}  // namespace gossamer
