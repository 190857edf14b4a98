#include "lib/team/rdma_choice.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <set>

namespace gossamer {
namespace {

/// The reports of all ranks, seen together.
class Fabric {
 public:
  Fabric(std::span<const RdmaReport> reports, std::span<const Place> places);

  [[nodiscard]] RdmaPlan plan_of(int rank) const;
  [[nodiscard]] bool is_used() const {
    return std::ranges::any_of(pairs_, [this](const Pair& pair) { return works(pair); });
  }
  [[nodiscard]] std::string warning() const;
  [[nodiscard]] std::string refusal(int rank) const;
  [[nodiscard]] bool is_cut_off(int rank) const { return cut_off_.contains(host(rank)); }

 private:
  struct Pair {
    int rank;
    int peer;
    Rails rails;  // that work both ways
  };

  [[nodiscard]] const RdmaReport& report(int rank) const { return reports_[static_cast<std::size_t>(rank)]; }
  [[nodiscard]] std::uint64_t host(int rank) const { return places_[static_cast<std::size_t>(rank)].host; }
  [[nodiscard]] bool works(const Pair& pair) const noexcept { return (pair.rails & rails_) != 0; }
  [[nodiscard]] bool is_at_fault(int rank) const { return report(rank).offer.ports.empty() || is_cut_off(rank); }
  [[nodiscard]] const std::string& port(int rank, int rail) const {
    const std::vector<std::string>& ports = report(rank).offer.ports;
    return ports[static_cast<std::size_t>(rail) % ports.size()];
  }
  [[nodiscard]] Rails best_rail() const;
  void find_cut_off_hosts();
  [[nodiscard]] std::string cause(const Pair& pair) const;

  std::span<const RdmaReport> reports_;
  std::span<const Place> places_;
  std::vector<Pair> pairs_;  // each in both directions
  Rails all_rails_ = 0;
  Rails rails_ = 0;  // in use
  std::set<std::uint64_t> cut_off_;
};

Fabric::Fabric(std::span<const RdmaReport> reports, std::span<const Place> places)
    : reports_(reports), places_(places) {
  for (int rank = 0; rank < static_cast<int>(reports.size()); ++rank) {
    all_rails_ |= static_cast<Rails>((std::uint64_t{1} << report(rank).offer.ports.size()) - 1);
    for (const auto& [peer, rails] : report(rank).reached) {
      const auto back = report(peer).reached.find(rank);
      pairs_.push_back({rank, peer, back == report(peer).reached.end() ? 0 : rails & back->second});
    }
  }
  rails_ = all_rails_;
  for (const Pair& pair : pairs_) rails_ &= pair.rails == 0 ? all_rails_ : pair.rails;
  if (rails_ == 0) rails_ = best_rail();
  find_cut_off_hosts();
}

/// The rail that works for most pairs.
Rails Fabric::best_rail() const {
  std::array<std::size_t, kMostRails> pairs{};
  for (const Pair& pair : pairs_) {
    for (std::size_t rail = 0; rail < kMostRails; ++rail) pairs[rail] += pair.rails >> rail & 1U;
  }
  return Rails{1} << (std::ranges::max_element(pairs) - pairs.begin());
}

/// A host is cut off if it reaches no other host, although a host that it has tried does. Of two hosts that do not
/// reach each other, or in a network that has failed as a whole, none is cut off.
void Fabric::find_cut_off_hosts() {
  std::set<std::uint64_t> working;
  for (const Pair& pair : pairs_) {
    if (works(pair) && host(pair.rank) != host(pair.peer)) working.insert(host(pair.rank));
  }
  for (const Pair& pair : pairs_) {
    if (!working.contains(host(pair.rank)) && working.contains(host(pair.peer))) cut_off_.insert(host(pair.rank));
  }
}

RdmaPlan Fabric::plan_of(int rank) const {
  RdmaPlan plan;
  for (const Pair& pair : pairs_) {
    if (pair.rank == rank && works(pair)) plan.peers.push_back(pair.peer);
  }
  if (plan.peers.empty()) return plan;
  std::set<std::string> ports;
  for (Rails rails = rails_; rails != 0; rails &= rails - 1) ports.insert(port(rank, std::countr_zero(rails)));
  plan.ports = {ports.begin(), ports.end()};
  plan.tls = report(rank).offer.tls;
  plan.copies = std::ranges::any_of(
      reports_, [](const RdmaReport& each) { return each.offer.copies && !each.offer.ports.empty(); });
  plan.witnesses = witnesses_of_ranks(places_)[static_cast<std::size_t>(rank)];
  std::erase_if(plan.witnesses, [&](int each) { return !std::ranges::binary_search(plan.peers, each); });
  return plan;
}

/// Why a pair lacks a rail, and the cure.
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
  const int rail = std::countr_zero((works(pair) ? all_rails_ : rails_) & ~pair.rails);
  return sentence("RDMA port ", port(rank, rail), " of rank ", rank, " does not reach port ", port(peer, rail),
                  " of rank ", peer, "; check the cables and switches, or name the right port with interface=");
}

std::string Fabric::warning() const {
  const auto worst = std::ranges::min_element(
      pairs_, {}, [this](const Pair& pair) { return works(pair) ? std::popcount(pair.rails) : 0; });
  if (worst == pairs_.end() || (works(*worst) && worst->rails == all_rails_)) return {};
  if (works(*worst)) return sentence(cause(*worst), ". The ranks use their other RDMA ports");
  return sentence(cause(*worst), is_used() ? ". Ranks without RDMA between them use TCP" : ". All ranks use TCP",
                  "; transport=tcp spares this warning");
}

std::string Fabric::refusal(int rank) const {
  const auto is_own = [&](const Pair& pair) {
    return pair.rank == rank && !works(pair) && (is_at_fault(rank) || !is_at_fault(pair.peer));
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
