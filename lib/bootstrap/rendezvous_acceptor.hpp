#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/bootstrap/rendezvous.hpp"
#include "net/frame_stream.hpp"

namespace gossamer {

/// A rank as the root sees it.
struct RendezvousMember {
  std::optional<FrameStream> stream;  ///< none of the root itself, and none of a rank that has not arrived
  std::string address;
};

/// The root's port while the members arrive. Admits the ranks of this job, and tells all others why they are turned
/// away. No connection delays another one, whatever is sent on it.
class RendezvousAcceptor {
 public:
  /// Listens. Throws `system` if the ports are taken, or if the process may not open so many connections.
  RendezvousAcceptor(const Rendezvous& rendezvous, const Log& log);
  [[nodiscard]] std::uint16_t port() const noexcept { return port_; }

  /// Waits at most `seconds` for new connections, messages and disconnections, and handles them.
  void serve(double seconds);
  /// Ranks that have not arrived, ascending.
  [[nodiscard]] std::vector<int> missing() const;
  /// Which ranks were turned away and why, and which have left again: the end of a sentence about missing ranks.
  [[nodiscard]] std::string incidents() const;
  /// Closes the port. The members are in rank order.
  std::vector<RendezvousMember> take_members();

 private:
  /// Accepted, but not yet admitted as a rank.
  struct Connection {
    FrameStream stream;
    std::string address;
    std::optional<rendezvous_wire::Hello> hello;  // once it is there, the response to the challenge is due
    std::uint64_t challenge;                      // so that what has been recorded cannot take a rank's place
  };

  void listen();
  void accept_connections();
  void make_room();
  bool settled(Connection& connection);
  [[nodiscard]] rendezvous_wire::Hello checked_hello(const Connection& connection, const Frame& frame) const;
  void check_secret(Connection& connection, Bytes response) const;
  void admit(Connection& connection);
  void turn_away(Connection& connection, const Error& error);
  void remove_departed();
  void report(const std::string& incident);

  Rendezvous rendezvous_;
  Log log_;
  std::vector<Connection> connections_;  // oldest first
  std::vector<RendezvousMember> members_;
  std::string reported_;  // the first incidents
  std::size_t incidents_ = 0;
  std::size_t strangers_ = 0;  // connections turned away that were no Gossamer ranks
  Fd listener_;
  std::uint16_t port_ = 0;
  bool speaks_first_;
};

/// Sends a member the root's last frame: the member's call fails with this status and sentence.
void send_failure(FrameStream& stream, Status status, std::string_view why);

}  // namespace gossamer
