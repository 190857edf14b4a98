#pragma once

#include <list>
#include <map>

#include "lib/membership/group/control_link.hpp"
#include "transport/tcp/stream_pool.hpp"

namespace gossamer::group {

/// Fills the pool from which the transport borrows its connections. Two processes make a data connection as soon as
/// their control link works, and further connections when an endpoint asks for them. No function blocks.
class DataConnections {
 public:
  /// `self` must outlive this object.
  DataConnections(const Identity& self, std::uint16_t port)
      : self_(self), pool_(std::make_shared<tcp::StreamPool>(self.id, port)) {}

  [[nodiscard]] const std::shared_ptr<tcp::StreamPool>& pool() const noexcept { return pool_; }
  /// Whether a data connection has come about since the control link to `other` was last lost.
  [[nodiscard]] bool reach(NodeId other) const;
  /// Says what the addresses of `other` have answered, if no connection comes about. It is empty otherwise.
  [[nodiscard]] std::string obstacle(NodeId other) const;

  /// Takes a connection that the other process has dialled.
  void take_call(ProvenConnection connection);
  /// The connections end with their control link: after a cut TCP would wait for long before it sends again.
  void notice(NodeId other, Reach reach);
  /// Continues all handshakes, and begins those that are due. ControlLink::write() describes `ready`.
  void step(const std::map<NodeId, ControlLink>& controls, const std::vector<int>& ready);
  /// Appends the descriptors that step() waits for.
  void add_to(std::vector<pollfd>& ready) const;
  /// While this is true, step() is due from time to time even if no descriptor is ready.
  [[nodiscard]] bool is_busy() const noexcept { return is_busy_; }

 private:
  struct Link {
    std::optional<bool> dials;  // Says whether this process has dialled a connection. It is empty before the first.
    std::list<OutgoingHandshake> calls;
    Clock::time_point since = Clock::now();
    std::string obstacle;
  };

  bool dial(NodeId other, const ControlLink& control, Link& link);

  const Identity& self_;
  std::shared_ptr<tcp::StreamPool> pool_;
  std::map<NodeId, Link> links_;
  bool is_busy_ = false;
  Deadline next_check_ = Deadline::in(0);
};

}  // namespace gossamer::group
