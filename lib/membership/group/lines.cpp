#include "lib/membership/group/lines.hpp"

namespace gossamer::group {
namespace {

constexpr Seconds kWithNewcomers{2};    // whose links are full of the state, and lose packets
constexpr Seconds kLongestSearch{2};    // of a place that swallows packets
constexpr Seconds kUntilForgotten{10};  // a process outside the group can call again

}  // namespace

Lines::Lines(Identity self, Fd listener, std::string_view interface, double patience_seconds)
    : self_(std::move(self)), door_(self_, std::move(listener)), patience_(patience_seconds) {
  prefer_device(interface);
}

Line& Lines::to(Name other) {
  return lines_.try_emplace(other, self_, other).first->second;
}

void Lines::set_members(const Names& members) {
  self_.is_member = true;
  members_ = members;
  for (const Name member : members) {
    if (member != self_.name) to(member).of_member = true;
  }
}

void Lines::search(const std::vector<std::vector<SocketAddress>>& places) {
  if (!searches_.empty()) return;
  for (const std::vector<SocketAddress>& addresses : places) searches_.emplace_back(self_, addresses);
}

void Lines::go_on_searching(Clock::time_point now) {
  searches_.remove_if([&](Search& search) {
    search.dial.step();
    if (!search.dial.refusal().empty()) refusal_ = search.dial.refusal();
    if (const auto& seen = search.dial.seen()) to(seen->first).prefer(seen->second);
    return search.dial.seen() || search.dial.has_failed() || now - search.since > kLongestSearch;
  });
}

bool Lines::is_searching() const noexcept {
  return !searches_.empty() || std::ranges::any_of(lines_, [](const auto& each) { return !each.second.reach(); });
}

bool Lines::has_met_member() const noexcept {
  return std::ranges::any_of(lines_, [](const auto& each) { return each.second.leads_to_member(); });
}

std::string Lines::refusal() const {
  for (const auto& [other, line] : lines_) {
    if (!line.refusal().empty()) return line.refusal();
  }
  return refusal_;
}

std::vector<pollfd> Lines::waits_for() const {
  std::vector<pollfd> ready;
  door_.add_to(ready);
  for (const Search& search : searches_) search.dial.add_to(ready);
  for (const auto& [other, line] : lines_) line.add_to(ready);
  return ready;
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

std::vector<Lines::Event> Lines::serve(const std::vector<pollfd>& polled) {
  const Clock::time_point now = Clock::now();
  excuse_absence(now);
  std::vector<int> ready;
  for (const pollfd& each : polled) {
    if (each.revents != 0) ready.push_back(each.fd);
  }
  std::ranges::sort(ready);
  Names called;  // their streams may have read more than the hello
  for (Met& met : door_.step(ready)) {
    called.insert(met.name);
    Line& line = to(met.name);
    line.take_incoming(std::move(met));
  }
  go_on_searching(now);
  const bool beats = now >= next_beat_;
  if (beats) next_beat_ = now + std::chrono::duration_cast<Clock::duration>(patience_.interval());
  std::vector<Event> events;
  for (auto& [other, line] : lines_) {
    if (beats) line.beat();
    serve(other, line, ready, called.contains(other), events);
  }
  forget_lost(now);
  return events;
}

void Lines::forget_lost(Clock::time_point now) {
  for (auto each = lines_.begin(); each != lines_.end();) {
    auto& [other, line] = *each;
    const bool is_lost = line.reach() && line.reach() != Reach::found;
    const bool is_forgotten = is_lost && !members_.contains(other) && line.silence(now) > kUntilForgotten;
    if (is_forgotten) line.give_up();
    each = is_forgotten ? lines_.erase(each) : std::next(each);
  }
}

void Lines::serve(Name other, Line& line, const std::vector<int>& ready, bool has_called, std::vector<Event>& events) {
  const Clock::time_point now = served_;
  const bool among_members = self_.is_member && line.of_member;
  const Seconds patience =
      std::max(patience_.at(now, line.round_trip()), among_members && in_steps_ ? Seconds(0) : kWithNewcomers);
  if (has_called || line.is_due(ready) || line.silence(now) > patience) {
    std::vector<Frame> frames;
    const std::optional<Seconds> silence = line.read(frames, now);
    if (silence && among_members) patience_.observe(*silence, now, line.round_trip());
    for (Frame& frame : frames) events.push_back({other, std::move(frame)});
    line.write(ready);
  }
  for (const Reach reach : line.judge(patience, now)) events.push_back({other, reach});
}

}  // namespace gossamer::group
