#include "lib/membership/group/control_links.hpp"

#include <atomic>

#include "lib/membership/failure_detector.hpp"
#include "net/round_trip.hpp"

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

ControlLinks::ControlLinks(Identity self, Port listener, std::string_view interface, double patience_seconds)
    : self_(std::move(self)),
      handshakes_(self_, std::move(listener)),
      preferred_device_(interface),
      suspicion_(patience_seconds) {
  self_.contact = Contact::of_listener(handshakes_.port(), interface, handshakes_.binding());
  self_.data_contact.port = handshakes_.port();
  self_.patience = Seconds(patience_seconds);
}

void ControlLinks::prefer_device(std::string_view device) {
  if (device.empty() || std::exchange(preferred_device_, device) == device) return;
  self_.contact.addresses = Contact::of_listener(handshakes_.port(), device, handshakes_.binding()).addresses;
  self_.contact.add_outer_address(outer_address_);
}

void ControlLinks::add_outer_address(const SocketAddress& address) {
  if (address.length > 0) self_.contact.add_outer_address(outer_address_ = address);
}

ControlLink& ControlLinks::to(NodeId other) {
  return links_.try_emplace(other, self_, other).first->second;
}

void ControlLinks::set_members(const std::vector<NodeId>& members) {
  self_.is_member = true;
  members_ = NodeIds(members);
  is_first_ = members.front() == self_.id;
  predecessor_ = is_first_ ? members.back() : *std::prev(std::ranges::find(members, self_.id));
  for (const NodeId member : members) {
    if (member != self_.id) to(member).of_member = true;
  }
}

void ControlLinks::begin_steps(std::size_t kept_bytes) {
  self_.kept_bytes = kept_bytes;
  if (std::exchange(self_.has_begun_steps, true)) return;
  for (auto& [other, link] : links_) link.pad();
}

void ControlLinks::announce_fork(bool is_forking) {
  self_.is_forking = is_forking;
  for (auto& [other, link] : links_) link.beat();
}

void ControlLinks::beat(Clock::time_point now) {
  NodeIds missed;
  NodeIds watched({predecessor_});
  const bool is_sparse = self_.has_begun_steps && members_.size() > kMostWatchingAll;
  for (const auto& [other, link] : links_) {
    if (!self_.has_begun_steps || !members_.contains(other)) continue;
    if (link.reach() != Reach::alive) watched.insert(other);
    if (link.reach() == Reach::alive) watched = std::move(watched) | link.liveness().last_heartbeat().missed;
    if (link.reach() == Reach::lost) missed.insert(other);  // Each member sees a death for itself.
  }
  const bool watches_all = !is_sparse || to(predecessor_).reach() != Reach::alive;
  const bool has_news = !(missed - self_.missed).empty();
  self_.missed = std::move(missed);
  const auto pause = std::chrono::ceil<std::chrono::milliseconds>(kPauseForEachMember * members_.size());
  for (auto& [other, link] : links_) {
    const bool is_watched = watches_all || watched.contains(other) || !members_.contains(other);
    link.allow_pause(is_watched ? std::chrono::milliseconds(0) : pause, now);
    has_news ? link.beat() : link.beat_if_due(now);
  }
}

void ControlLinks::serve_prober(Clock::time_point now) {
  for (const SocketAddress& address : handshakes_.take_cards()) prober_.follow_card(address);
  if (is_first_ && self_.is_member) prober_.keep_in_touch(members_, now);
  for (const Sighting& member : prober_.step(now)) {
    if (member.affiliation.group == self_.affiliation.group) to(member.id).connections().prefer(member.address);
  }
}

std::vector<pollfd> ControlLinks::waits_for() const {
  std::vector<pollfd> ready;
  handshakes_.add_to(ready);
  prober_.add_to(ready);
  data_.add_to(ready);
  for (const auto& [other, link] : links_) link.add_to(ready);
  return ready;
}

Clock::time_point ControlLinks::due() const noexcept {
  Clock::time_point first = std::min({next_beat_, next_verdict_, prober_.due()});
  if (data_.is_busy()) first = std::min(first, served_ + std::chrono::milliseconds(50));
  for (const auto& [other, link] : links_) first = std::min(first, link.due(served_));
  return first;
}

Seconds ControlLinks::patience() const noexcept {
  Seconds longest{0};
  for (const auto& [other, link] : links_) {
    if (members_.contains(other)) longest = std::max(longest, link.connections().round_trip());
  }
  return suspicion_.at(served_, longest);
}

std::string ControlLinks::black_hole() const {
  for (const auto& [other, link] : links_) {
    if (!link.loses_long_packets() || link.reach() != Reach::lost) continue;
    return sentence("only small packets pass between host ", printable(self_.contact.host), " and host ",
                    printable(link.contact()->host), ": check the MTU on the way");
  }
  return "";
}

void ControlLinks::warn_of_small_packets(const ControlLink& link) const {
  static std::atomic_flag has_warned;  // A process that joins its group anew has other ControlLinks.
  if (!link.connections().has_small_packets() || has_warned.test_and_set()) return;
  self_.log.warn("full packets have got lost between host ", printable(self_.contact.host), " and host ",
                 printable(link.contact()->host), ". Their connections now carry ", kSmallSegmentBytes,
                 " bytes in a packet, which is slower: check the MTU on the way");
}

/// A process that was stopped, or had no core, does not blame the others. Their hosts may be as busy as this one.
void ControlLinks::excuse_absence(Clock::time_point now) {
  const Clock::duration absence = now - std::exchange(served_, now);
  if (absence < 2 * suspicion_.interval()) return;
  suspicion_.observe(absence, now, {});
  for (auto& [other, link] : links_) link.excuse(absence);
}

/// Returns the processes whose control links have got a connection. Their streams may have read more than the hello.
NodeIds ControlLinks::take_calls(const std::vector<int>& ready) {
  const auto is_welcome = [this](NodeId other, Purpose purpose) {
    if (purpose == Purpose::data) return links_.contains(other) && to(other).can_send();
    return purpose == Purpose::link || (has_room_for(other) && to(other).needs_way_back());
  };
  NodeIds called;
  for (ProvenConnection& connection : handshakes_.step(ready, is_welcome)) {
    if (connection.purpose == Purpose::data) {
      data_.take_call(std::move(connection));
    } else if (has_room_for(connection.id)) {
      called.insert(connection.id);
      ControlLink& link = to(connection.id);
      link.take_call(std::move(connection));
    } else {
      reset_connection(connection.stream);  // A close in order would prove a death.
    }
  }
  return called;
}

std::vector<ControlLinks::Event> ControlLinks::serve(const std::vector<pollfd>& polled) {
  const Clock::time_point now = Clock::now();
  excuse_absence(now);
  std::vector<int> ready;
  for (const pollfd& each : polled) {
    if (each.revents != 0) ready.push_back(each.fd);
  }
  std::ranges::sort(ready);
  const NodeIds called = take_calls(ready);
  serve_prober(now);
  if (now >= next_beat_) {
    next_beat_ = now + std::chrono::duration_cast<Clock::duration>(suspicion_.interval());
    beat(now);
  }
  std::vector<Event> events;
  for (auto& [other, link] : links_) serve(other, link, ready, called.contains(other), events);
  give_up_stalled();
  judge(events);
  data_.step(links_, ready);
  forget_lost(now);
  return events;
}

/// Heartbeats may go on while a data connection is dead. Both ends of a lost control link make all their connections
/// anew.
void ControlLinks::give_up_stalled() {
  for (const auto& [other, stall] : data_.pool()->take_stalls()) {
    const auto link = links_.find(other);
    if (link == links_.end() || self_.is_lenient() || stall <= patience_with(link->second)) continue;
    if (const std::optional<Contact>& contact = link->second.contact()) stalled_hosts_.insert(contact->host);
    link->second.give_up();
  }
}

void ControlLinks::forget_lost(Clock::time_point now) {
  for (auto each = links_.begin(); each != links_.end();) {
    auto& [other, link] = *each;
    const bool is_lost = link.reach() && link.reach() != Reach::alive;
    const bool is_forgotten = is_lost && !members_.contains(other) && now - link.liveness().heard() > kUntilForgotten;
    if (is_forgotten) {
      link.give_up();
      data_.notice(other, Reach::lost);
    }
    each = is_forgotten ? links_.erase(each) : std::next(each);
  }
}

Seconds ControlLinks::patience_with(const ControlLink& link) const noexcept {
  if (self_.is_lenient()) return std::max(suspicion_.least(link.connections().round_trip()), kWithoutGroup);
  const bool is_strict = self_.is_member && link.of_member && self_.has_begun_steps;
  return std::max(suspicion_.at(served_, link.connections().round_trip()), is_strict ? Seconds(0) : kWithNewcomers);
}

void ControlLinks::serve(NodeId other, ControlLink& link, const std::vector<int>& ready, bool has_called,
                         std::vector<Event>& events) {
  if (!has_called && !link.is_due(ready) && link.liveness().lateness(served_) <= kNearly * patience_with(link)) return;
  std::vector<Frame> frames;
  const std::optional<Seconds> silence = link.read(frames, served_);
  if (silence && self_.is_member && link.of_member)
    suspicion_.observe(*silence, served_, link.connections().round_trip());
  for (Frame& frame : frames) events.push_back({other, std::move(frame)});
  link.write(ready);
}

/// The last heartbeats of a silent member have reached the others at different times. The view ends with the first
/// member's patience, so the others do not wait for the whole of theirs.
void ControlLinks::judge(std::vector<Event>& events) {
  NodeIds missed;
  for (const auto& [other, link] : links_) {
    if (link.liveness().last_heartbeat().missed.empty() || link.reach() != Reach::alive || !members_.contains(other))
      continue;
    missed = std::move(missed) | link.liveness().last_heartbeat().missed;
  }
  Seconds least_left = suspicion_.interval();
  for (auto& [other, link] : links_) {
    const bool is_missed = missed.contains(other) || (link.of_member && link.reach() == Reach::lost);
    const Seconds patience = patience_with(link) * (is_missed ? kNearly : 1);
    for (const Reach reach : link.judge(patience, served_)) {
      data_.notice(other, reach);
      events.push_back({other, reach});
      if (reach == Reach::alive) warn_of_small_packets(link);
      if (reach == Reach::lost && members_.contains(other)) next_beat_ = served_;
    }
    if (const Seconds left = patience - link.liveness().lateness(served_); left > Seconds(0))
      least_left = std::min(least_left, left);
  }
  next_verdict_ = served_ + std::chrono::ceil<Clock::duration>(least_left);
}

}  // namespace gossamer::group
