#include "lib/engine/deadlock_check.hpp"

#include <algorithm>
#include <cstring>

#include "lib/engine/engine.hpp"
#include "lib/engine/tag.hpp"

namespace gossamer {

DeadlockCheck::Link::Link(Engine& engine, int rank)
    : peer(rank), markers(2, engine.memory()), in(engine), out(engine) {}

void DeadlockCheck::add_peers(std::span<const int> peers) {
  peers_.insert(peers_.end(), peers.begin(), peers.end());
  ++generation_;
  links_.clear();
  has_begun_ = false;
  has_worked_ = true;
}

/// No C string can be the name of these tags.
std::uint64_t DeadlockCheck::tag_from(int sender) const {
  return Tag::of_call(Tag::id_of(std::string_view("\0marker", 7)), generation_).from_rank(Phase::agree, sender);
}

/// A receive that stayed pending would make the transport read ahead for it.
void DeadlockCheck::note_work(Clock::time_point now) noexcept {
  worked_ = now;
  has_worked_ = true;
  for (Link& link : links_) {
    if (!link.in.under_way()) continue;
    link.in.abandon();
    link.is_listening = false;
  }
}

bool DeadlockCheck::has_answered(Link& link) {
  if (engine_.failed(link.peer)) return true;
  if (!std::exchange(link.is_listening, true))
    link.in.receive(link.peer, tag_from(link.peer), std::as_writable_bytes(std::span(link.markers).first(1)));
  return !link.in.under_way() && !link.in.has_failed() && !link.out.under_way() && !link.out.has_failed();
}

void DeadlockCheck::take_marker(const Marker& theirs, std::size_t bytes, Marker& least) {
  least.quiet = std::min(least.quiet, theirs.quiet);
  least.stuck = std::min(least.stuck, theirs.stuck);
  for (const Party& party : std::span(theirs.parties).first(bytes / sizeof(Party))) {
    const std::string call = printable({party.call.data(), strnlen(party.call.data(), party.call.size())});
    for (std::size_t i = 0; i < std::min<std::size_t>(party.count, party.ranks.size()); ++i)
      roll_.emplace(party.ranks[i], call);
  }
}

/// Returns the bytes of the marker that are in use.
std::size_t DeadlockCheck::add_parties(Marker& marker) const {
  std::vector<std::string_view> calls;
  for (const auto& [rank, call] : roll_) {
    const auto index = static_cast<std::size_t>(std::ranges::find(calls, call) - calls.begin());
    if (index == marker.parties.size()) continue;
    Party& party = marker.parties[index];
    if (index == calls.size()) calls.emplace_back(call).copy(party.call.data(), party.call.size());
    if (party.count < party.ranks.size()) party.ranks[party.count++] = rank;
  }
  return offsetof(Marker, parties) + calls.size() * sizeof(Party);
}

bool DeadlockCheck::advance(FunctionRef<std::optional<std::string>()> stuck_in) {
  while (links_.size() < peers_.size()) links_.emplace_back(engine_, peers_[links_.size()]);
  Marker least = own_;
  if (std::exchange(has_begun_, true)) {
    bool have_all_answered = true;
    for (Link& link : links_) have_all_answered &= has_answered(link);
    if (!have_all_answered) return false;
    for (Link& link : links_) {
      if (!engine_.failed(link.peer)) take_marker(link.markers.front(), link.in.bytes(), least);
      link.is_listening = false;
    }
  }
  // A proof stands, although another rank of this process may have ended the last round, and its thread has returned.
  const std::optional<std::string> call = least.stuck >= proof_ ? roll_.at(engine_.rank()) : stuck_in();
  own_ = {};
  if (!std::exchange(has_worked_, false)) own_ = {least.quiet + 1, call ? least.stuck + 1 : 0};
  if (call && own_.stuck >= proof_) {
    roll_.emplace(engine_.rank(), printable(call->substr(0, sizeof Party::call)));
  } else {
    roll_.clear();
  }
  Marker marker = own_;
  const std::size_t bytes = add_parties(marker);
  Traffic uncounted;
  for (Link& link : links_) {
    if (engine_.failed(link.peer)) continue;
    link.markers.back() = marker;
    link.out.send(link.peer, tag_from(engine_.rank()), bytes_in(link.markers.back()).first(bytes), uncounted);
  }
  if (own_.quiet >= 3 * proof_ && own_.stuck < proof_) note_work(Clock::now());  // Some thread may yet make a call.
  return true;
}

/// The titles of the calls need as many rounds again to reach all ranks.
std::optional<Failure> DeadlockCheck::deadlock() const {
  if (own_.stuck < 2 * proof_) return std::nullopt;
  const std::optional<Minority> minority = minority_of(roll_, static_cast<int>(proof_) - 1);
  if (minority && are_all_registrations(roll_)) return mismatch_of_names(*minority);
  const std::string calls = minority ? minority->sentence : "all ranks are in " + roll_.begin()->second;
  return Failure{minority ? minority->lowest_rank : -1, Status::mismatch,
                 calls +
                     ": a deadlock. Give all ranks equally many batches, and let them make the same calls. If a "
                     "new thread was to make the missing call, set deadlock_check=off"};
}

}  // namespace gossamer
