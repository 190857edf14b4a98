#include "lib/team/rdma_rails.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <optional>

namespace gossamer {
namespace {

bool has_port_in(const RdmaOffer& offer, std::size_t slot) {
  return slot < offer.slots.size() && std::ranges::count(offer.ports, offer.slots[slot].port) > 0;
}

std::size_t first_of(Rails rails) noexcept {
  return static_cast<std::size_t>(std::countr_zero(rails));
}

}  // namespace

std::vector<int> scouts_of(std::span<const RdmaOffer> offers, std::span<const Place> places) {
  std::vector<int> scouts;
  std::map<std::uint64_t, std::size_t> numbers;
  const auto ports_of = [&](int rank) { return offers[static_cast<std::size_t>(rank)].ports.size(); };
  for (int rank = 0; rank < std::ssize(places); ++rank) {
    const auto [number, is_new] = numbers.emplace(places[static_cast<std::size_t>(rank)].host, scouts.size());
    if (is_new) scouts.push_back(rank);
    if (int& scout = scouts[number->second]; ports_of(rank) > ports_of(scout)) scout = rank;
  }
  std::erase_if(scouts, [&](int scout) { return ports_of(scout) == 0; });
  return scouts;
}

RdmaRails::RdmaRails(std::span<const RdmaOffer> offers, std::span<const Place> places, std::vector<int> scouts)
    : offers_(offers), places_(places), scouts_(std::move(scouts)) {
  std::erase_if(scouts_, [this](int scout) { return offer(scout).ports.empty(); });
  for (std::size_t slot = 0; slot < kMostRails; ++slot) {
    std::optional<int> slowest;
    for (const int scout : scouts_) {
      if (!has_port_in(offer(scout), slot)) continue;
      const int gigabits = offer(scout).slots[slot].gigabits;
      slowest = std::min(slowest.value_or(gigabits), gigabits);
    }
    if (slowest) rails_.push_back({slot, *slowest});
  }
  std::ranges::stable_sort(rails_, std::ranges::greater(), &Rail::gigabits);
  shares_hosts_ = count_hosts(places) < places.size();
}

bool RdmaRails::has_port_on(std::size_t rail, int rank) const {
  return has_port_in(offer(rank), rails_[rail].slot);
}

const std::string& RdmaRails::port_on(std::size_t rail, int rank) const {
  const RdmaOffer& own = offer(rank);
  for (std::size_t step = 0; step < own.slots.size(); ++step) {
    const std::size_t slot = (rails_[rail].slot + step) % own.slots.size();
    if (has_port_in(own, slot)) return own.slots[slot].port;
  }
  return own.ports.at(0);
}

std::vector<int> RdmaRails::peers_of(int scout) const {
  const auto own = static_cast<std::size_t>(std::ranges::find(scouts_, scout) - scouts_.begin());
  const std::size_t count = scouts_.size();
  if (own == count || count == 1) return {};
  if (count == 2) return {scouts_[1 - own]};
  return {scouts_[(own + 1) % count], scouts_[(own + count - 1) % count]};
}

std::vector<RailTrial> RdmaRails::trials_of(int scout) const {
  const std::vector<int> peers = peers_of(scout);
  std::vector<RailTrial> trials;
  for (std::size_t rail = 1; shares_hosts_ && rail < size() && rails_[rail].gigabits == rails_[0].gigabits; ++rail) {
    for (const int peer : peers) {
      if (has_port_on(0, scout) && has_port_on(rail, peer)) trials.push_back({peer, 0, rail, true});
      if (has_port_on(rail, scout) && has_port_on(0, peer)) trials.push_back({peer, rail, 0, true});
    }
  }
  for (std::size_t rail = 0; rail < size(); ++rail) {
    for (const int peer : peers) {
      trials.push_back({peer, rail, rail, !has_port_on(rail, scout) || !has_port_on(rail, peer)});
    }
  }
  return trials;
}

RdmaRails::Choice RdmaRails::choose(int rank, const std::map<int, std::vector<RailTrial>>& passed) const {
  Rails joined = 1;  // These rails lead to the first rail.
  std::map<std::pair<int, int>, Rails> heard;
  for (const auto& [scout, trials] : passed) {
    for (const RailTrial& trial : trials) {
      Rails& rails = trial.own_rail == trial.peer_rail ? heard[{scout, trial.peer}] : joined;
      rails |= Rails{1} << std::max(trial.own_rail, trial.peer_rail);
    }
  }
  std::vector<Pair> pairs;
  for (std::size_t index = 0; scouts_.size() > 1 && index < scouts_.size(); ++index) {
    const int scout = scouts_[index];
    const int peer = scouts_[(index + 1) % scouts_.size()];
    pairs.push_back({scout, peer, heard[{scout, peer}] & heard[{peer, scout}]});
  }
  if (offer(rank).ports.empty() || rails_.empty()) return {{}, warning(pairs)};
  const Rails working = working_rails(pairs);
  const Rails first = Rails{1} << first_of(working);
  return {port_on(rail_of(rank, (joined & first) != 0 ? working & joined : first), rank), warning(pairs)};
}

Rails RdmaRails::working_rails(std::span<const Pair> pairs) const {
  Rails common = all_rails();
  std::array<std::size_t, kMostRails> counts{};
  for (const Pair& pair : pairs) {
    if (pair.rails != 0) common &= pair.rails;
    for (std::size_t rail = 0; rail < size(); ++rail) counts[rail] += pair.rails >> rail & 1U;
  }
  return common != 0 ? common : Rails{1} << (std::ranges::max_element(counts) - counts.begin());
}

/// Ranks with consecutive numbers share a port, since they usually share a socket, as consecutive ports do.
std::size_t RdmaRails::rail_of(int rank, Rails rails) const {
  std::size_t before = 0;
  std::size_t alike = 0;
  for (int other = 0; other < std::ssize(places_); ++other) {
    const bool is_near = places_[static_cast<std::size_t>(other)].host == places_[static_cast<std::size_t>(rank)].host;
    if (!is_near || offer(other).ports != offer(rank).ports) continue;
    before += other < rank ? 1 : 0;
    ++alike;
  }
  const auto count = static_cast<std::size_t>(std::popcount(rails));
  for (std::size_t skipped = before * count / std::max(alike, count); skipped > 0; --skipped) rails &= rails - 1;
  return first_of(rails);
}

/// Of a pair that has no rail at all, RdmaChoice warns.
std::string RdmaRails::warning(std::span<const Pair> pairs) const {
  const auto pair =
      std::ranges::find_if(pairs, [this](const Pair& each) { return each.rails != 0 && each.rails != all_rails(); });
  if (pair == pairs.end()) return {};
  const std::size_t rail = first_of(~pair->rails);
  std::string cause = does_not_reach(port_on(rail, pair->scout), pair->scout, port_on(rail, pair->peer), pair->peer);
  for (const int rank : {pair->peer, pair->scout}) {
    if (has_port_on(rail, rank) || rails_[rail].slot >= offer(rank).slots.size()) continue;
    cause = sentence("RDMA port ", offer(rank).slots[rails_[rail].slot].port, " of rank ", rank,
                     " has no link, or UCX cannot use it; run gossamer info there");
  }
  return cause + ". The ranks use their other RDMA ports";
}

std::string does_not_reach(const std::string& port, int rank, const std::string& peer_port, int peer) {
  return sentence("RDMA port ", port, " of rank ", rank, " does not reach port ", peer_port, " of rank ", peer,
                  "; check the cables and switches, or name the right port with interface=");
}

}  // namespace gossamer
