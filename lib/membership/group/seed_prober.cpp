#include "lib/membership/group/seed_prober.hpp"

namespace gossamer::group {

void SeedProber::set_seeds(std::vector<Seed> seeds, bool are_fixed) {
  seeds_ = std::move(seeds);
  are_fixed_ = are_fixed;
}

void SeedProber::call(const Seed& seed, bool is_of_card) {
  if (!seed.empty()) calls_.try_emplace(seed.front().text(), self_, seed, is_of_card);
}

void SeedProber::search() {
  members_.clear();
  refusal_.clear();
  for (const Seed& seed : seeds_) call(seed);
  for (const SocketAddress& address : cards_) call({address}, true);
}

void SeedProber::follow_card(const SocketAddress& address) {
  constexpr std::size_t kMostCards = 8;
  if (self_.is_member || calls_.size() > seeds_.size() + kMostCards) return;
  std::erase_if(cards_, [&](const SocketAddress& each) { return each.text() == address.text(); });
  if (cards_.size() == kMostCards) cards_.pop_front();
  cards_.push_back(address);
  call({address}, true);
}

void SeedProber::keep_in_touch(const NodeIds& members, Clock::time_point now) {
  constexpr std::size_t kSeedsAtOnce = 32;
  constexpr std::chrono::milliseconds kLookoutInterval{3000};
  const auto is_member = [&](const auto& resident) { return members.contains(resident.second); };
  if (seeds_.empty()) return;
  is_touching_ = are_fixed_ && std::ranges::none_of(residents_, is_member);
  if (now >= last_touch_ + (is_touching_ ? kTouchInterval : kLookoutInterval)) {
    for (std::size_t i = 0; i < std::min(kSeedsAtOnce, seeds_.size()); ++i) {
      call(seeds_[touched_++ % seeds_.size()]);
    }
    last_touch_ = now;
  }
}

std::vector<Sighting> SeedProber::step(Clock::time_point now) {
  constexpr Seconds kLongestCall{2};  // at a seed that swallows packets
  std::vector<Sighting> found;
  for (auto each = calls_.begin(); each != calls_.end();) {
    auto& [address, call] = *each;
    call.handshake.step();
    if (!call.handshake.refusal().empty()) refusal_ = call.handshake.refusal();
    const std::optional<Sighting>& seen = call.handshake.seen();
    if (seen && !call.is_of_card) residents_[address] = seen->id;
    if (seen && seen->affiliation.group != 0 && seen->id != self_.id) found.push_back(*seen);
    const Seconds longest = call.handshake.has_said_hello() ? Seconds(Connector::kHandshakeSeconds) : kLongestCall;
    const bool is_over = seen || call.handshake.has_failed() || now - call.since > longest;
    each = is_over ? calls_.erase(each) : std::next(each);
  }
  for (const Sighting& member : found) {
    constexpr std::size_t kMostOthers = 8;
    if (!self_.is_member) {
      members_.insert_or_assign(member.id, member);
    } else if (member.affiliation.group != self_.affiliation.group && others_.size() < kMostOthers) {
      others_.insert_or_assign(member.affiliation.group, member);
    }
  }
  const bool is_busy = std::exchange(is_touching_, false) || !calls_.empty();
  due_ = is_busy ? now + kTouchInterval / 2 : Clock::time_point::max();
  return found;
}

void SeedProber::add_to(std::vector<pollfd>& ready) const {
  for (const auto& [address, call] : calls_) call.handshake.add_to(ready);
}

bool SeedProber::may_be_called() const {
  const auto is_for_others = [](const SocketAddress& address) {
    const std::string text = address.text();
    return !text.starts_with("127.0.0.1:") && !text.starts_with("[::1]:");  // a host's own name may be 127.0.1.1
  };
  return are_fixed_ &&
         std::ranges::any_of(seeds_, [&](const Seed& each) { return std::ranges::any_of(each, is_for_others); });
}

}  // namespace gossamer::group
