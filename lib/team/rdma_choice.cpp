#include "lib/team/rdma_choice.hpp"

#include <algorithm>
#include <cstdint>
#include <set>

#include "lib/team/rdma_rails.hpp"

namespace gossamer {
namespace {

/// The reports of all ranks, seen together.
class Fabric {
 public:
  Fabric(std::span<const RdmaReport> reports, std::span<const Place> places);

  [[nodiscard]] RdmaPlan plan_of(int rank) const;
  [[nodiscard]] bool is_used() const { return std::ranges::any_of(pairs_, &Pair::works); }
  [[nodiscard]] std::string warning() const;
  [[nodiscard]] std::string refusal(int rank) const;
  [[nodiscard]] bool is_cut_off(int rank) const { return cut_off_.contains(host(rank)); }

 private:
  struct Pair {
    int rank;
    int peer;
    bool works;  // both ways
  };

  [[nodiscard]] const RdmaReport& report(int rank) const { return reports_[static_cast<std::size_t>(rank)]; }
  [[nodiscard]] std::uint64_t host(int rank) const { return places_[static_cast<std::size_t>(rank)].host; }
  [[nodiscard]] bool is_at_fault(int rank) const { return report(rank).offer.ports.empty() || is_cut_off(rank); }
  void find_cut_off_hosts();
  [[nodiscard]] std::string cause(const Pair& pair) const;

  std::span<const RdmaReport> reports_;
  std::span<const Place> places_;
  std::vector<Pair> pairs_;  // each in both directions
  std::set<std::uint64_t> cut_off_;
};

Fabric::Fabric(std::span<const RdmaReport> reports, std::span<const Place> places)
    : reports_(reports), places_(places) {
  for (int rank = 0; rank < static_cast<int>(reports.size()); ++rank) {
    for (const auto& [peer, is_reached] : report(rank).reached) {
      const auto back = report(peer).reached.find(rank);
      pairs_.push_back({rank, peer, is_reached && back != report(peer).reached.end() && back->second});
    }
  }
  find_cut_off_hosts();
}

/// A host is cut off if it reaches no other host, although a host that it has tried does. Of two hosts that do not
/// reach each other, or in a network that has failed as a whole, none is cut off.
void Fabric::find_cut_off_hosts() {
  std::set<std::uint64_t> working;
  for (const Pair& pair : pairs_) {
    if (pair.works && host(pair.rank) != host(pair.peer)) working.insert(host(pair.rank));
  }
  for (const Pair& pair : pairs_) {
    if (!working.contains(host(pair.rank)) && working.contains(host(pair.peer))) cut_off_.insert(host(pair.rank));
  }
}

RdmaPlan Fabric::plan_of(int rank) const {
  RdmaPlan plan;
  for (const Pair& pair : pairs_) {
    if (pair.rank == rank && pair.works) plan.peers.push_back(pair.peer);
  }
  if (plan.peers.empty()) return plan;
  plan.ports = report(rank).offer.ports;
  plan.tls = report(rank).offer.tls;
  plan.copies = std::ranges::any_of(
      reports_, [](const RdmaReport& each) { return each.offer.copies && !each.offer.ports.empty(); });
  plan.witnesses = witnesses_of_ranks(places_)[static_cast<std::size_t>(rank)];
  std::erase_if(plan.witnesses, [&](int each) { return !std::ranges::binary_search(plan.peers, each); });
  return plan;
}

/// Why a pair does not work, and the cure.
std::string Fabric::cause(const Pair& pair) const {
  const auto [rank, peer] = !is_at_fault(pair.rank) && is_at_fault(pair.peer) ? std::pair(pair.peer, pair.rank)
                                                                              : std::pair(pair.rank, pair.peer);
  for (const int each : {rank, peer}) {
    const RdmaOffer& offer = report(each).offer;
    if (offer.ports.empty() && !offer.obstacle.empty())
      return sentence("rank ", each, " has no RDMA: ", offer.obstacle);
  }
  for (const int each : {rank, peer}) {
    if (!report(each).offer.ports.empty()) continue;
    return sentence("rank ", each, " has no RDMA: its host has no port with a link, or its settings allow none; ",
                    "run gossamer info there");
  }
  return does_not_reach(report(rank).offer.ports.front(), rank, report(peer).offer.ports.front(), peer);
}

std::string Fabric::warning() const {
  const auto failed = std::ranges::find(pairs_, false, &Pair::works);
  if (failed == pairs_.end()) return {};
  return sentence(cause(*failed), is_used() ? ". Ranks without RDMA between them use TCP" : ". All ranks use TCP",
                  "; transport=tcp spares this warning");
}

std::string Fabric::refusal(int rank) const {
  const auto is_own = [&](const Pair& pair) {
    return pair.rank == rank && !pair.works && (is_at_fault(rank) || !is_at_fault(pair.peer));
  };
  const auto failed = std::ranges::find_if(pairs_, is_own);
  if (failed == pairs_.end()) return {};
  const auto asking =
      std::ranges::find_if(reports_, [](const RdmaReport& each) { return !each.offer.asked_for.empty(); });
  if (asking != reports_.end()) return sentence(asking->offer.asked_for, " asks for RDMA, but ", cause(*failed));
  // One link by TCP would slow all members down. But the members that stay must be a majority.
  const auto leaving =
      std::ranges::count_if(places_, [this](const Place& place) { return cut_off_.contains(place.host); });
  if (!report(rank).had_rdma || !is_cut_off(rank) || 2 * leaving >= std::ssize(places_)) return {};
  return sentence("this host has lost its RDMA link, so the other members go on without it: ", cause(*failed));
}

}  // namespace

RdmaChoice RdmaChoice::of(int rank, std::span<const RdmaReport> reports, std::span<const Place> places) {
  const Fabric fabric(reports, places);
  return {.plan = fabric.plan_of(rank),
          .is_used = fabric.is_used(),
          .warning = fabric.warning(),
          .refusal = fabric.refusal(rank),
          .is_cut_off = fabric.is_cut_off(rank)};
}

void RdmaChoice::expect_allowed() const {
  if (refusal.empty()) return;
  if (is_cut_off) throw CutOffError(Status::system, refusal);
  fail(Status::system, refusal);
}

std::vector<std::vector<int>> witnesses_of_ranks(std::span<const Place> places) {
  std::vector<std::vector<int>> hosts;  // the ranks of each, in the order of their first ranks
  std::map<std::uint64_t, std::size_t> numbers;
  for (std::size_t rank = 0; rank < places.size(); ++rank) {
    const auto [number, is_new] = numbers.emplace(places[rank].host, hosts.size());
    if (is_new) hosts.emplace_back();
    hosts[number->second].push_back(static_cast<int>(rank));
  }
  std::vector<std::vector<int>> witnesses(places.size());
  for (std::size_t host = 0; hosts.size() >= 3 && host < hosts.size(); ++host) {
    std::set<std::size_t> others;
    for (const std::size_t step : {std::size_t{1}, std::size_t{2}, hosts.size() - 2, hosts.size() - 1}) {
      others.insert((host + step) % hosts.size());
    }
    for (std::size_t i = 0; i < hosts[host].size(); ++i) {
      std::vector<int>& own = witnesses[static_cast<std::size_t>(hosts[host][i])];
      for (const std::size_t other : others) own.push_back(hosts[other][i % hosts[other].size()]);
    }
  }
  return witnesses;
}

}  // namespace gossamer
