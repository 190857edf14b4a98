#pragma once

#include <cstdint>
#include <string>

#include "lib/bootstrap/rendezvous_children.hpp"

namespace gossamer {

/// A member's connection to the rank above it in the tree of a rendezvous.
struct RendezvousParent {
  FrameStream stream;
  std::string name;    ///< "rank 0 at node1:29500", or "rank 3 (10.0.0.3:4242)"
  std::string device;  ///< by which the member has reached the root; see Bootstrap::device()
  int rank = 0;
  std::uint32_t depth = 0;        ///< So many ranks are above the parent.
  SocketAddress outer_address{};  ///< The root has seen the member there; see Bootstrap::outer_address().
};

/// Calls at the root's port, takes a seat, and takes children until all ranks have arrived. Blocks and throws as
/// env_bootstrap() says of a rank other than 0. `children` must be empty.
RendezvousParent arrive_at(const Rendezvous& rendezvous, const Log& log, RendezvousChildren& children);

}  // namespace gossamer
