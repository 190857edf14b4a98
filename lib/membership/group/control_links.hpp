#pragma once

#include <map>
#include <set>
#include <variant>

#include "lib/membership/group/data_connections.hpp"
#include "lib/membership/group/seed_prober.hpp"
#include "lib/membership/group/suspicion_timeout.hpp"

namespace gossamer::group {

/// A ControlLink to every process of the group that this one knows, and the port at which others find it. For one
/// thread at a time. No function blocks.
///
/// A member gets frequent heartbeats only from those whom it *watches*. In a small group these are all members. In a
/// large group it watches the rank before it, and each member that any member has lost. While the rank before it is
/// lost, it watches all. So whichever ranks fall silent, some member notices that at once and tells the others.
class ControlLinks {
 public:
  struct Event {
    NodeId from;
    std::variant<Frame, Reach> what;
  };

  /// `self` lacks only its contact. `interface`: see Contact::of_listener().
  ControlLinks(Identity self, Port listener, std::string_view interface, double patience_seconds);

  [[nodiscard]] const Identity& self() const noexcept { return self_; }
  /// Lets others try the addresses of this network device first.
  void prefer_device(std::string_view device);
  /// Lets others try this address last; see Contact::add_outer_address().
  void add_outer_address(const SocketAddress& address);
  [[nodiscard]] const DataConnections& data() const noexcept { return data_; }
  /// Made if there is none.
  ControlLink& to(NodeId other);
  /// Whether there is a control link to `other`, or may be made on the word of another process.
  [[nodiscard]] bool has_room_for(NodeId other) const noexcept {
    return links_.size() < kMostLinks || links_.contains(other);
  }
  [[nodiscard]] const std::map<NodeId, ControlLink>& all() const noexcept { return links_; }
  /// This process is now one of these members, in rank order. Control links to others end when they have been lost for
  /// a while.
  void set_members(const std::vector<NodeId>& members);
  /// This process has left its group. Callers are no longer told of the group.
  void resign() noexcept { self_.is_member = false; }
  /// From now on members are lost after `patience`. Before, a false alarm would end calls that are not made again.
  /// From now on a control link also works only if its path passes packets of the full size.
  void begin_steps(std::size_t kept_bytes);
  /// From now on members of this group that the prober sees get control links.
  void affiliate(const Affiliation& affiliation) noexcept { self_.affiliation = affiliation; }
  /// Tells all processes that a fork() begins or has ended.
  void announce_fork(bool is_forking);
  [[nodiscard]] SeedProber& prober() noexcept { return prober_; }

  /// The descriptors to sleep on, until due() at most.
  [[nodiscard]] std::vector<pollfd> waits_for() const;
  [[nodiscard]] Clock::time_point due() const noexcept;
  /// Does what is due after a sleep on `polled`.
  std::vector<Event> serve(const std::vector<pollfd>& polled);
  /// In which all members can be expected to answer.
  [[nodiscard]] Seconds patience() const noexcept;
  /// Names a host between which and this host only small packets pass, with the cure; empty if there is none.
  [[nodiscard]] std::string black_hole() const;
  /// Returns the hosts whose control links this process has given up since the last call, because data connections
  /// stalled.
  [[nodiscard]] std::set<std::string> take_stalled_hosts() noexcept { return std::exchange(stalled_hosts_, {}); }

 private:
  void beat(Clock::time_point now);
  NodeIds take_calls(const std::vector<int>& ready);
  void serve_prober(Clock::time_point now);
  void give_up_stalled();
  void forget_lost(Clock::time_point now);
  void warn_of_small_packets(const ControlLink& link) const;
  void excuse_absence(Clock::time_point now);
  void serve(NodeId other, ControlLink& link, const std::vector<int>& ready, bool has_called,
             std::vector<Event>& events);
  void judge(std::vector<Event>& events);
  [[nodiscard]] Seconds patience_with(const ControlLink& link) const noexcept;

  Identity self_;
  IncomingHandshakes handshakes_;
  DataConnections data_{self_, handshakes_.port()};
  std::string preferred_device_;
  SocketAddress outer_address_;
  SuspicionTimeout suspicion_;
  std::map<NodeId, ControlLink> links_;
  std::set<std::string> stalled_hosts_;
  NodeIds members_;
  bool is_first_ = false;   // of the members
  NodeId predecessor_ = 0;  // the rank before this one, around the ring
  SeedProber prober_{self_};
  Clock::time_point served_ = Clock::now();
  Clock::time_point next_beat_ = served_;
  Clock::time_point next_verdict_ = served_;  // The patience with some silent process ends then.
};

}  // namespace gossamer::group
