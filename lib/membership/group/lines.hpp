#pragma once

#include <list>
#include <map>
#include <variant>

#include "lib/membership/group/line.hpp"
#include "lib/membership/group/patience.hpp"

namespace gossamer::group {

/// A Line to every process of the group that this one knows, and the door at which others find it. For one thread at a
/// time. No function blocks.
class Lines {
 public:
  struct Event {
    Name from;
    std::variant<Frame, Reach> what;
  };

  /// `self` lacks only its contact. `interface`: see Contact::of_listener().
  Lines(Identity self, Fd listener, std::string_view interface, double patience_seconds);

  [[nodiscard]] const Identity& self() const noexcept { return self_; }
  /// Lets others try the addresses of this network device first.
  void prefer_device(std::string_view device) { self_.contact = Contact::of_listener(door_.port(), device); }
  /// Made if there is none.
  Line& to(Name other);
  [[nodiscard]] const std::map<Name, Line>& all() const noexcept { return lines_; }
  /// This process is now one of these members. Lines to others end when they have been lost for a while.
  void set_members(const Names& members);
  /// From now on members are lost after `patience`. Before, a false alarm would end calls that are not made again.
  void begin_steps() noexcept { in_steps_ = true; }
  /// Calls at each of the places once, and makes lines to the processes of this job that answer.
  void search(const std::vector<std::vector<SocketAddress>>& places);
  /// Whether calls of a search, or first calls of lines, are under way.
  [[nodiscard]] bool is_searching() const noexcept;
  [[nodiscard]] bool has_met_member() const noexcept;
  /// See Dial::refusal().
  [[nodiscard]] std::string refusal() const;

  /// The descriptors to sleep on, until next_beat() at most.
  [[nodiscard]] std::vector<pollfd> waits_for() const;
  [[nodiscard]] Clock::time_point next_beat() const noexcept { return next_beat_; }
  /// Does what is due after a sleep on `polled`.
  std::vector<Event> serve(const std::vector<pollfd>& polled);
  /// In which all members can be expected to answer.
  [[nodiscard]] Seconds patience() const noexcept;

 private:
  struct Search {
    Search(const Identity& self, std::vector<SocketAddress> addresses) : dial(self, 0, std::move(addresses)) {}

    Dial dial;
    Clock::time_point since = Clock::now();
  };

  void go_on_searching(Clock::time_point now);
  void forget_lost(Clock::time_point now);
  void excuse_absence(Clock::time_point now);
  void serve(Name other, Line& line, const std::vector<int>& ready, bool has_called, std::vector<Event>& events);

  Identity self_;
  Door door_;
  Patience patience_;
  std::map<Name, Line> lines_;
  Names members_;
  bool in_steps_ = false;
  std::list<Search> searches_;
  std::string refusal_;  // of a search
  Clock::time_point served_ = Clock::now();
  Clock::time_point next_beat_ = served_;
};

}  // namespace gossamer::group
