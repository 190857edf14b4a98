#include "lib/membership/group/lines.hpp"

#include "lib/membership/failure_detector.hpp"

namespace gossamer::group {
namespace {

constexpr Seconds kWithNewcomers{2};  // whose links are full of the state, and lose packets
constexpr Seconds kWithoutGroup{FailureDetector::kVanishedSeconds};
constexpr Seconds kUntilForgotten{10};  // a process outside the group can call again
constexpr double kNearly = 0.7;         // of the patience
constexpr std::size_t kMostWatchingAll = 8;
/// Members that are not watched pause so long for each member of the group. So each gets 32 such heartbeats a second.
constexpr std::chrono::microseconds kPauseForEachMember{31'250};

}  // namespace

Lines::Lines(Identity self, Fd listener, std::string_view interface, double patience_seconds)
    : self_(std::move(self)),
      handshakes_(self_, std::move(listener)),
      preferred_device_(interface),
      patience_(patience_seconds) {
  self_.contact = Contact::of_listener(handshakes_.port(), interface);
  self_.data_contact.port = handshakes_.port();
}

void Lines::prefer_device(std::string_view device) {
  if (device.empty() || std::exchange(preferred_device_, device) == device) return;
  self_.contact.addresses = Contact::of_listener(handshakes_.port(), device).addresses;
  self_.contact.add_outer_address(outer_address_);
}

void Lines::add_outer_address(const SocketAddress& address) {
  if (address.length > 0) self_.contact.add_outer_address(outer_address_ = address);
}

Line& Lines::to(Name other) {
  return lines_.try_emplace(other, self_, other).first->second;
}

void Lines::set_members(const std::vector<Name>& members) {
  self_.is_member = true;
  members_ = Names(members);
  is_first_ = members.front() == self_.name;
  predecessor_ = is_first_ ? members.back() : *std::prev(std::ranges::find(members, self_.name));
  for (const Name member : members) {
    if (member != self_.name) to(member).of_member = true;
  }
}

void Lines::announce_fork(bool is_forking) {
  self_.is_forking = is_forking;
  for (auto& [other, line] : lines_) line.beat();
}

void Lines::beat(Clock::time_point now) {
  Names missed;
  Names watched({predecessor_});
  const bool is_sparse = self_.has_begun_steps && members_.size() > kMostWatchingAll;
  for (const auto& [other, line] : lines_) {
    if (!self_.has_begun_steps || !members_.contains(other)) continue;
    if (line.reach() != Reach::alive) watched.insert(other);
    if (line.reach() == Reach::alive) watched = std::move(watched) | line.missed();
    if (line.reach() == Reach::lost) missed.insert(other);  // Each member sees a death for itself.
  }
  const bool watches_all = !is_sparse || to(predecessor_).reach() != Reach::alive;
  const bool has_news = !(missed - self_.missed).empty();
  self_.missed = std::move(missed);
  const auto pause = std::chrono::ceil<std::chrono::milliseconds>(kPauseForEachMember * members_.size());
  for (auto& [other, line] : lines_) {
    const bool is_watched = watches_all || watched.contains(other) || !members_.contains(other);
    line.allow_pause(is_watched ? std::chrono::milliseconds(0) : pause, now);
    has_news ? line.beat() : line.beat_if_due(now);
  }
}

void Lines::serve_scout(Clock::time_point now) {
  for (const SocketAddress& address : handshakes_.take_cards()) scout_.follow_card(address);
  if (is_first_ && self_.is_member) scout_.keep_in_touch(members_, now);
  for (const Sighting& member : scout_.step(now)) {
    if (member.affiliation.group == self_.affiliation.group) to(member.name).prefer(member.address);
  }
}

std::vector<pollfd> Lines::waits_for() const {
  std::vector<pollfd> ready;
  handshakes_.add_to(ready);
  scout_.add_to(ready);
  data_.add_to(ready);
  for (const auto& [other, line] : lines_) line.add_to(ready);
  return ready;
}

Clock::time_point Lines::due() const noexcept {
  Clock::time_point first = std::min({next_beat_, next_verdict_, scout_.due()});
  if (data_.is_busy()) first = std::min(first, served_ + std::chrono::milliseconds(50));
  for (const auto& [other, line] : lines_) first = std::min(first, line.due(served_));
  return first;
}

Seconds Lines::patience() const noexcept {
  Seconds longest{0};
  for (const auto& [other, line] : lines_) {
    if (members_.contains(other)) longest = std::max(longest, line.round_trip());
  }
  return patience_.at(served_, longest);
}

/// A process that was stopped, or had no core, does not blame the others. Their hosts may be as busy as this one.
void Lines::excuse_absence(Clock::time_point now) {
  const Clock::duration absence = now - std::exchange(served_, now);
  if (absence < 2 * patience_.interval()) return;
  patience_.observe(absence, now, {});
  for (auto& [other, line] : lines_) line.excuse(absence);
}

/// Returns the processes whose lines have got a connection. Their streams may have read more than the hello.
Names Lines::take_calls(const std::vector<int>& ready) {
  const auto is_welcome = [this](Name other, Purpose purpose) {
    if (purpose == Purpose::data) return lines_.contains(other) && to(other).can_send();
    return purpose == Purpose::line || (has_room_for(other) && to(other).needs_way_back());
  };
  Names called;
  for (ProvenConnection& connection : handshakes_.step(ready, is_welcome)) {
    if (connection.purpose == Purpose::data) {
      data_.take_call(std::move(connection));
    } else if (has_room_for(connection.name)) {
      called.insert(connection.name);
      Line& line = to(connection.name);
      line.take_call(std::move(connection));
    } else {
      reset_connection(connection.stream);  // A close in order would prove a death.
    }
  }
  return called;
}

std::vector<Lines::Event> Lines::serve(const std::vector<pollfd>& polled) {
  const Clock::time_point now = Clock::now();
  excuse_absence(now);
  std::vector<int> ready;
  for (const pollfd& each : polled) {
    if (each.revents != 0) ready.push_back(each.fd);
  }
  std::ranges::sort(ready);
  const Names called = take_calls(ready);
  serve_scout(now);
  if (now >= next_beat_) {
    next_beat_ = now + std::chrono::duration_cast<Clock::duration>(patience_.interval());
    beat(now);
  }
  std::vector<Event> events;
  for (auto& [other, line] : lines_) serve(other, line, ready, called.contains(other), events);
  give_up_stalled();
  judge(events);
  data_.step(lines_, ready);
  forget_lost(now);
  return events;
}

/// Heartbeats may go on while a data connection is dead. Both ends of a lost line make all their connections anew.
void Lines::give_up_stalled() {
  for (const auto& [other, stall] : data_.pool()->take_stalls()) {
    const auto line = lines_.find(other);
    if (line == lines_.end() || self_.is_lenient() || stall <= patience_with(line->second)) continue;
    if (const std::optional<Contact>& contact = line->second.contact()) stalled_hosts_.insert(contact->host);
    line->second.give_up();
  }
}

void Lines::forget_lost(Clock::time_point now) {
  for (auto each = lines_.begin(); each != lines_.end();) {
    auto& [other, line] = *each;
    const bool is_lost = line.reach() && line.reach() != Reach::alive;
    const bool is_forgotten = is_lost && !members_.contains(other) && line.silence(now) > kUntilForgotten;
    if (is_forgotten) {
      line.give_up();
      data_.notice(other, Reach::lost);
    }
    each = is_forgotten ? lines_.erase(each) : std::next(each);
  }
}

Seconds Lines::patience_with(const Line& line) const noexcept {
  if (self_.is_lenient()) return std::max(patience_.least(line.round_trip()), kWithoutGroup);
  const bool is_strict = self_.is_member && line.of_member && self_.has_begun_steps;
  return std::max(patience_.at(served_, line.round_trip()), is_strict ? Seconds(0) : kWithNewcomers);
}

void Lines::serve(Name other, Line& line, const std::vector<int>& ready, bool has_called, std::vector<Event>& events) {
  if (!has_called && !line.is_due(ready) && line.lateness(served_) <= kNearly * patience_with(line)) return;
  std::vector<Frame> frames;
  const std::optional<Seconds> silence = line.read(frames, served_);
  if (silence && self_.is_member && line.of_member) patience_.observe(*silence, served_, line.round_trip());
  for (Frame& frame : frames) events.push_back({other, std::move(frame)});
  line.write(ready);
}

/// The last heartbeats of a silent member have reached the others at different times. The view ends with the first
/// member's patience, so the others do not wait for the whole of theirs.
void Lines::judge(std::vector<Event>& events) {
  Names missed;
  for (const auto& [other, line] : lines_) {
    if (line.missed().empty() || line.reach() != Reach::alive || !members_.contains(other)) continue;
    missed = std::move(missed) | line.missed();
  }
  Seconds least_left = patience_.interval();
  for (auto& [other, line] : lines_) {
    const bool is_missed = missed.contains(other) || (line.of_member && line.reach() == Reach::lost);
    const Seconds patience = patience_with(line) * (is_missed ? kNearly : 1);
    for (const Reach reach : line.judge(patience, served_)) {
      data_.notice(other, reach);
      events.push_back({other, reach});
      if (reach == Reach::lost && members_.contains(other)) next_beat_ = served_;
    }
    if (const Seconds left = patience - line.lateness(served_); left > Seconds(0))
      least_left = std::min(least_left, left);
  }
  next_verdict_ = served_ + std::chrono::ceil<Clock::duration>(least_left);
}

}  // namespace gossamer::group
