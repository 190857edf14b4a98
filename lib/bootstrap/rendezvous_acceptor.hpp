#pragma once

#include <list>
#include <string>

#include "lib/bootstrap/rendezvous_children.hpp"
#include "lib/bootstrap/rendezvous_seats.hpp"
#include "net/acceptor.hpp"

namespace gossamer {

/// This class serves the root's port while the members arrive. It seats the ranks of this job, and tells all others
/// why they are turned away. In a star no connection delays another one, whatever is sent on it. In a larger job the
/// root serves some hundred connections at a time, and one that says nothing keeps its turn for a second.
class RendezvousAcceptor {
 public:
  /// Listens. Throws `system` if the ports are taken, or if the process may not open so many connections. The members
  /// are entered into `seats` and `children`. All arguments must outlive this object.
  RendezvousAcceptor(const Rendezvous& rendezvous, const Log& log, RendezvousSeats& seats,
                     RendezvousChildren& children);
  [[nodiscard]] std::uint16_t port() const { return acceptor_.port(); }

  /// Waits at most `seconds` for new connections, messages and disconnections, and handles them. Throws `system` if
  /// more members stay with the root than the process may have connections.
  void serve(double seconds);
  /// Says which ranks were turned away and why, and which have left again, as the end of a message.
  [[nodiscard]] std::string incidents() const;
  /// Counts the callers that have lacked the secret, as the end of a message.
  [[nodiscard]] std::string refusals() const;
  /// Returns the network device towards the lowest rank on another host; see Bootstrap::device().
  [[nodiscard]] const std::string& device() const noexcept { return device_; }
  /// See Bootstrap::outer_address().
  [[nodiscard]] const SocketAddress& outer_address() const noexcept { return outer_address_; }
  /// Closes the port. Members that are on their way to another parent become children, and so can hear of a failure.
  void close();

 private:
  using Connection = Acceptor::Connection;
  using Child = RendezvousChildren::Child;

  bool settled(Connection& connection);
  [[nodiscard]] rendezvous_wire::Hello checked_hello(const Connection& connection, const Frame& frame) const;
  void admit(Connection& connection, const rendezvous_wire::Hello& hello);
  void invite(Child child);
  void turn_away(Connection& connection, const Error& error);
  void hear_members();
  bool has_answered(Child& invited);
  void remove_departed(std::uint32_t seat);
  void report(const std::string& incident);

  const Rendezvous& rendezvous_;
  const Log& log_;
  RendezvousSeats& seats_;
  RendezvousChildren& children_;
  std::list<Child> invited_;    // These members are on their way to another parent.
  std::size_t unattached_ = 0;  // So many members have not reached their parents.
  SocketAddress outer_address_;
  std::string device_;
  int device_rank_ = rendezvous_.size;  // device_ leads to this rank.
  std::string reported_;                // It lists the first incidents.
  std::size_t incidents_ = 0;
  std::size_t strangers_ = 0;  // So many connections that were turned away were no Gossamer ranks.
  std::size_t refused_ = 0;    // So many callers have had another secret, or none.
  Acceptor acceptor_;
};

}  // namespace gossamer
