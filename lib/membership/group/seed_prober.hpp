#pragma once

#include <deque>
#include <map>
#include <string>
#include <vector>

#include "lib/membership/group/handshake.hpp"

namespace gossamer::group {

/// The addresses, with the port, of one place at which a process of the job may listen.
using Seed = std::vector<SocketAddress>;

/// Calls at the seeds to see which members are there. It makes no control links, so that processes of other groups and
/// strangers stay strangers. No function blocks.
class SeedProber {
 public:
  /// `self` must outlive the prober.
  explicit SeedProber(const Identity& self) : self_(self) {}

  /// `are_fixed`: processes will go on looking there, wherever the members are.
  void set_seeds(std::vector<Seed> seeds, bool are_fixed);
  /// Forgets what has been seen, and calls once at each seed and at each address from a card.
  void search();
  /// A member has left a card with this address.
  void follow_card(const SocketAddress& address);
  /// For one of these members, before each step(). If none of them is at a fixed seed, a process that starts there
  /// would not find the group. Then this one calls at the seeds again and again, and leaves its card. Otherwise it
  /// calls only now and then, to see groups that have been founded while this group could not be reached.
  void keep_in_touch(const NodeIds& members, Clock::time_point now);
  /// Goes on with all calls. Returns the members that have answered since the last time.
  std::vector<Sighting> step(Clock::time_point now);
  /// Appends the descriptors that step() waits for.
  void add_to(std::vector<pollfd>& ready) const;
  /// When step() and keep_in_touch() are due at the latest.
  [[nodiscard]] Clock::time_point due() const noexcept { return due_; }

  [[nodiscard]] bool is_searching() const noexcept { return !calls_.empty(); }
  /// The members of any group that have answered since search().
  [[nodiscard]] const std::map<NodeId, Sighting>& members() const noexcept { return members_; }
  /// Whether a fixed seed is more than a loopback address, so that members on other hosts may call there.
  [[nodiscard]] bool may_be_called() const;
  /// The members of other groups that have answered this member since the last call, one of each group.
  [[nodiscard]] std::map<std::uint64_t, Sighting> take_other_groups() noexcept { return std::exchange(others_, {}); }
  /// See OutgoingHandshake::refusal(); since search().
  [[nodiscard]] const std::string& refusal() const noexcept { return refusal_; }

  /// Between two calls of keep_in_touch().
  static constexpr std::chrono::milliseconds kTouchInterval{250};

 private:
  struct Call {
    Call(const Identity& self, const Seed& seed, bool card) : handshake(self, 0, seed), is_of_card(card) {}

    OutgoingHandshake handshake;
    bool is_of_card;
    Clock::time_point since = Clock::now();
  };

  void call(const Seed& seed, bool is_of_card = false);

  const Identity& self_;
  std::vector<Seed> seeds_;
  bool are_fixed_ = false;
  std::deque<SocketAddress> cards_;    // the last few
  std::map<std::string, Call> calls_;  // by the seed's first address
  std::map<NodeId, Sighting> members_;
  std::map<std::uint64_t, Sighting> others_;  // by group
  std::map<std::string, NodeId> residents_;   // who has last answered at a seed
  std::string refusal_;
  bool is_touching_ = false;  // in this turn, and at short intervals
  std::size_t touched_ = 0;   // seeds so far
  Clock::time_point last_touch_{};
  Clock::time_point due_ = Clock::time_point::max();
};

}  // namespace gossamer::group
