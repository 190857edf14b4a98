#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/log.hpp"
#include "lib/bootstrap/bootstrap.hpp"

namespace gossamer {

/// Where the ranks of a job meet, and which of them this process is.
struct Rendezvous {
  int rank = 0;
  int size = 2;  ///< at least 2
  JobName job;
  std::string address;  ///< of the root's host, or its name: MASTER_ADDR
  /// The root listens on the first that is free, and members look for it on all. At least one.
  std::vector<std::uint16_t> ports;
  double timeout_seconds = 30;
  Secret secret{};
  std::function<bool()> is_called_off{};  ///< see EnvBootstrapOptions
  int largest_star = 48;                  ///< Up to so many ranks all members are children of the root.
  int radix = 4;                          ///< Among more ranks a rank has so many children.

  [[nodiscard]] bool is_star() const noexcept { return size <= largest_star; }
  /// "node1:29500", or "node1:40123,51000" where the root may listen on several ports.
  [[nodiscard]] std::string place() const;
  /// Throws `timeout` if is_called_off().
  void expect_wanted() const;
  /// Throws `timeout`: these ranks "did not `what` exchange 3 of the bootstrap".
  [[noreturn]] void fail_for_late(const std::vector<int>& ranks, const char* what, int exchange) const;
};

/// The bootstraps that env_bootstrap() makes, with the contract it documents. The ranks form a tree of TCP connections,
/// whose *root* is rank 0. The other ranks are its *members*. In each allgather() the blobs go up the tree, and the
/// result goes down. No other part of Gossamer gives a rank a special role, and this one ends before the first
/// collective.
///
/// The tree grows in the order in which the members arrive. Each member calls at the root's port, where it gets a
/// *seat* below a rank that has come before. So a member that waits is always connected, and its parent notices when
/// it leaves. The ranks below it then call at the root's port again. A member that cannot reach its parent stays with
/// the root.
std::unique_ptr<Bootstrap> root_rendezvous(const Rendezvous& rendezvous, const Log& log);
/// Of a rank other than 0.
std::unique_ptr<Bootstrap> member_rendezvous(const Rendezvous& rendezvous, const Log& log);

}  // namespace gossamer
