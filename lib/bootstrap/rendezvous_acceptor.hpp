#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lib/bootstrap/rendezvous.hpp"
#include "net/acceptor.hpp"

namespace gossamer {

/// The root knows this of a rank.
struct RendezvousMember {
  std::optional<FrameStream> stream;  ///< The root itself has none, nor has a rank that has not arrived.
  std::string address;
};

/// This class serves the root's port while the members arrive. It admits the ranks of this job, and tells all others
/// why they are turned away. No connection delays another one, whatever is sent on it.
class RendezvousAcceptor {
 public:
  /// Listens. Throws `system` if the ports are taken, or if the process may not open so many connections.
  RendezvousAcceptor(const Rendezvous& rendezvous, const Log& log);
  [[nodiscard]] std::uint16_t port() const { return acceptor_.port(); }

  /// Waits at most `seconds` for new connections, messages and disconnections, and handles them.
  void serve(double seconds);
  /// Returns the ranks that have not arrived, ascending.
  [[nodiscard]] std::vector<int> missing() const;
  /// Says which ranks were turned away and why, and which have left again, as the end of a message.
  [[nodiscard]] std::string incidents() const;
  /// Closes the port. The members are in rank order.
  std::vector<RendezvousMember> take_members();

 private:
  using Connection = Acceptor::Connection;

  bool settled(Connection& connection);
  [[nodiscard]] rendezvous_wire::Hello checked_hello(const Connection& connection, const Frame& frame) const;
  void check_secret(Connection& connection, const rendezvous_wire::Hello& hello, Bytes response) const;
  void admit(Connection& connection, int rank);
  void turn_away(Connection& connection, const Error& error);
  void remove_departed();
  void report(const std::string& incident);

  Rendezvous rendezvous_;
  Log log_;
  std::vector<RendezvousMember> members_;
  std::string reported_;  // It lists the first incidents.
  std::size_t incidents_ = 0;
  std::size_t strangers_ = 0;  // So many connections that were turned away were no Gossamer ranks.
  Acceptor acceptor_;
};

/// Sends a member the root's last frame: the member's call fails with this status and sentence.
void send_failure(FrameStream& stream, Status status, std::string_view why);

}  // namespace gossamer
