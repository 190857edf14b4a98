#include "lib/membership/group/liveness.hpp"

#include <cassert>

namespace gossamer::group {

bool Liveness::allow_pause(std::chrono::milliseconds pause, Clock::time_point now) noexcept {
  if (pause == allowed_pause_) return false;
  pause_cut_ = std::min(now, std::max(heard_ + allowed_pause_, pause_cut_));
  allowed_pause_ = pause;
  return true;
}

void Liveness::excuse(Clock::duration absence, Clock::time_point now) noexcept {
  pause_cut_ = std::min(pause_cut_ + absence, now);
  heard_ = std::min(heard_ + absence, now);
  begun_ += absence;
}

Seconds Liveness::lateness(Clock::time_point now) const noexcept {
  constexpr std::chrono::milliseconds kLongestFork{10'000};  // A fork takes 10 to 20 ms for each GB of small pages.
  return now - std::max(heard_ + (last_.is_forking ? kLongestFork : allowed_pause_), pause_cut_);
}

/// A node that cannot be called may yet call, and offer a way back.
bool Liveness::is_past_first_contact(const Connections& connections, Clock::time_point now) const noexcept {
  constexpr Seconds kFirstConnections{3};
  constexpr Seconds kFirstCall{1};
  const bool has_not_called = !connections.can_receive && now - begun_ > kFirstCall;
  const bool is_hopeless = connections.has_failed_to_call && (connections.is_refused || has_not_called);
  return reach_ || is_hopeless || now - begun_ > std::max(kFirstConnections, patience_);
}

std::vector<Reach> Liveness::judge(const Connections& connections, bool is_lenient, Clock::time_point now) {
  constexpr Seconds kLastFrames{1};
  assert(reach_ != Reach::dead);
  // The end of one connection may overtake the last frames on the other.
  const bool is_ending = !connections.can_send && hears_ && now - connections.outgoing_since < kLastFrames;
  if (is_lenient && reach_ == Reach::alive && is_ending) return {};
  const bool is_up = connections.can_send && is_mutual();
  const bool is_down = std::exchange(has_gap_, false) || (!is_up && is_past_first_contact(connections, now));
  std::vector<Reach> changes;
  if (is_down && reach_ != Reach::lost) changes.push_back(*(reach_ = Reach::lost));
  if (is_up && reach_ != Reach::alive) changes.push_back(*(reach_ = Reach::alive));
  return changes;
}

}  // namespace gossamer::group
