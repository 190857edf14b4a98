#pragma once

#include <optional>
#include <tuple>
#include <utility>
#include <vector>

#include "base/deadline.hpp"
#include "lib/membership/group/view.hpp"

namespace gossamer::group {

struct Heartbeat {
  bool hears = false;  ///< The sender hears the receiver.
  bool is_member = false;
  bool is_forking = false;
  std::uint32_t pause_milliseconds = 0;  ///< The receiver may pause so long between its own heartbeats.
  NodeIds missed{};                      ///< The sender has lost these members.
};

inline auto fields(Heartbeat& m) {
  return std::tie(m.hears, m.is_member, m.is_forking, m.pause_milliseconds, m.missed);
}

/// Decides whether one other node is alive, lost or dead. It has no sockets, threads or clocks.
///
/// A node is alive while heartbeats pass in both directions. `dead` is final. A loss is reported even if the node is
/// back by the next verdict, since frames may be missing.
class Liveness {
 public:
  /// What the two connections say at the time of a verdict.
  struct Connections {
    bool can_send = false;
    bool can_receive = false;
    bool has_failed_to_call = false;     ///< No address of the other node has answered.
    bool is_refused = false;             ///< The other node has answered, and does not take this node.
    Clock::time_point outgoing_since{};  ///< `can_send` has last changed then.
  };

  /// The first connections may take some seconds, or the patience if that is longer.
  explicit Liveness(Clock::time_point now, Seconds patience = {}) noexcept
      : patience_(patience), begun_(now), heard_(now) {}

  /// Notes that a frame or a connection has come.
  void hear(Clock::time_point now) noexcept { heard_ = now; }
  void take(Heartbeat heartbeat) noexcept { last_ = std::move(heartbeat); }
  /// Lets the other node pause so long between two heartbeats. Returns whether the other node must be told.
  bool allow_pause(std::chrono::milliseconds pause, Clock::time_point now) noexcept;
  /// Does not count the time in which this node has not listened as silence.
  void excuse(Clock::duration absence, Clock::time_point now) noexcept;
  /// Returns whether the other node must be told.
  bool set_hearing(bool hears) noexcept { return std::exchange(hears_, hears) != hears; }
  /// Notes that a connection has ended, perhaps with frames under way.
  void note_gap() noexcept { has_gap_ = true; }
  void note_death() noexcept { reach_ = Reach::dead; }
  /// Returns the changes of reach() since the last verdict, in order. See Identity::is_lenient().
  std::vector<Reach> judge(const Connections& connections, bool is_lenient, Clock::time_point now);

  /// It is empty while the first connections are being made.
  [[nodiscard]] std::optional<Reach> reach() const noexcept { return reach_; }
  [[nodiscard]] bool hears() const noexcept { return hears_; }
  /// Whether each of the two nodes hears the other.
  [[nodiscard]] bool is_mutual() const noexcept { return hears_ && last_.hears; }
  [[nodiscard]] const Heartbeat& last_heartbeat() const noexcept { return last_; }
  [[nodiscard]] std::chrono::milliseconds allowed_pause() const noexcept { return allowed_pause_; }
  [[nodiscard]] Clock::time_point heard() const noexcept { return heard_; }
  /// The part of the silence that no allowed pause and no fork() explains. It may be negative.
  [[nodiscard]] Seconds lateness(Clock::time_point now) const noexcept;

 private:
  [[nodiscard]] bool is_past_first_contact(const Connections& connections, Clock::time_point now) const noexcept;

  std::optional<Reach> reach_;
  Seconds patience_;
  Clock::time_point begun_;
  Clock::time_point heard_;
  bool hears_ = false;
  bool has_gap_ = false;  // No verdict has reported this gap yet.
  Heartbeat last_;
  std::chrono::milliseconds allowed_pause_{0};
  Clock::time_point pause_cut_{};  // A pause that was allowed before has lasted until then.
};

}  // namespace gossamer::group
