#pragma once

#include <cstdint>
#include <vector>

#include "lib/bootstrap/rendezvous_children.hpp"
#include "net/acceptor.hpp"

namespace gossamer {

/// The port at which a member takes children while the ranks arrive. A child must know the member's token, which only
/// the root tells, and both must know the secret. Anybody else is turned away without a word. No function blocks.
class RendezvousBranch {
 public:
  /// Listens on a free port. `root` is the member's connection to the root. Throws `system`. `rendezvous` must outlive
  /// this object.
  RendezvousBranch(const Rendezvous& rendezvous, std::uint64_t token, const Fd& root);
  [[nodiscard]] std::uint16_t port() const { return acceptor_.port(); }

  /// Continues the handshakes, and adds the members that have ended theirs to `children`.
  void serve(RendezvousChildren& children);
  /// Appends the descriptors that serve() waits for.
  void add_to(std::vector<pollfd>& ready) const { acceptor_.add_to(ready); }

 private:
  bool settled(Acceptor::Connection& connection, RendezvousChildren& children) const;

  const Secret& secret_;
  std::uint64_t token_;
  Acceptor acceptor_;
};

/// The child's side: connects to the parent that `invitation` names. `root` is the member's connection to the root.
/// Blocks for some seconds at most, and not beyond `deadline`. Throws an Error that says why there is no connection.
FrameStream attach_to_branch(const Rendezvous& rendezvous, const rendezvous_wire::Invitation& invitation,
                             const Fd& root, const Deadline& deadline);

}  // namespace gossamer
