#include "lib/host/host_group.hpp"

#include <algorithm>
#include <map>
#include <string>
#include <unordered_map>

#include "base/error.hpp"
#include "lib/collectives/record_merge.hpp"

namespace gossamer {
namespace {

/// The ranks of each group, in the topology's order.
std::vector<std::vector<int>> groups_of(const Topology& topology, std::span<const Place> places, std::size_t most) {
  std::vector<std::vector<int>> groups;
  std::unordered_map<std::uint64_t, std::size_t> newest(places.size());  // group, by host
  for (const int rank : topology.order()) {
    const auto [group, is_first] = newest.try_emplace(places[static_cast<std::size_t>(rank)].host);
    if (is_first || groups[group->second].size() == most) {
      group->second = groups.size();
      groups.emplace_back();
    }
    groups[group->second].push_back(rank);
  }
  return groups;
}

/// See HostGroup::caches. `ranks`: of one host.
std::vector<std::vector<std::size_t>> caches_of(const std::vector<int>& ranks, std::span<const Place> places,
                                                std::optional<std::size_t> size) {
  std::map<std::size_t, std::vector<std::size_t>> by_cache;
  for (std::size_t place = 0; place < ranks.size(); ++place) {
    const auto cache = static_cast<std::size_t>(places[static_cast<std::size_t>(ranks[place])].cache);
    by_cache[size.value_or(0) > 0 ? place / *size : cache].push_back(place);
  }
  const bool wanted = size ? *size > 0 : ranks.size() > limits::kFewRanksOnHost && are_bound(ranks, places);
  if (!wanted || by_cache.size() == ranks.size()) return {all_places(ranks.size())};
  std::vector<std::vector<std::size_t>> caches;
  for (auto& [cache, members] : by_cache) caches.push_back(std::move(members));
  return caches;
}

}  // namespace

bool are_bound(const std::vector<int>& ranks, std::span<const Place> places) {
  return std::ranges::none_of(
      ranks, [&](int rank) { return places[static_cast<std::size_t>(rank)].cache == Place::kAnyCache; });
}

Topology graph_of_hosts(std::string_view spec, std::span<const int> leaders, GraphChoice choice) {
  std::vector<Place> places;
  for (std::size_t host = 0; host < leaders.size(); ++host) places.push_back({.host = host});
  const Links between = choice.links->measured() ? choice.links->among(leaders) : Links::assumed(places);
  choice.links = &between;
  return Topology::from_spec(spec, places, choice);
}

Topology sum_graph_of_hosts(const Topology& ranks, std::span<const int> leaders, const Links& links) {
  const GraphChoice choice{.links = &links};
  try {
    return graph_of_hosts(ranks.spec_between_hosts(), leaders, choice);
  } catch (const Error& error) {
    if (error.status() != Status::argument) throw;
    return graph_of_hosts("ring", leaders, choice);
  }
}

HostGroup HostGroup::of(int rank, const Topology& topology, std::span<const Place> places, const Links& links,
                        const GroupSizes& sizes) {
  std::vector<std::vector<int>> groups = groups_of(topology, places, sizes.host);
  const auto own =
      std::ranges::find_if(groups, [rank](const auto& each) { return std::ranges::count(each, rank) > 0; });
  const auto place = static_cast<std::size_t>(std::ranges::find(*own, rank) - own->begin());
  const auto [smallest, largest] = std::ranges::minmax_element(groups, {}, &std::vector<int>::size);
  HostGroup group;
  group.hosts = groups.size();
  group.sharing = smallest->size();
  group.largest = largest->size();
  group.ranks = {{.size = own->size(), .direct = true}, place, group.hosts, 0, *own};
  group.host = static_cast<std::size_t>(own - groups.begin());
  group.caches = caches_of(*own, places, sizes.cache);
  group.ranks_of = std::move(groups);
  if (place >= group.sharing || group.largest == 1) return group;
  const Topology hosts = sum_graph_of_hosts(topology, group.leaders(), links);
  for (const int host : owners_of(hosts)) group.owners.push_back(group.ranks_of[static_cast<std::size_t>(host)][place]);
  group.between = dimensions_of(hosts, static_cast<int>(group.host));
  for (RankDimension& dimension : group.between) {
    for (int& peer : dimension.peers) peer = group.ranks_of[static_cast<std::size_t>(peer)][place];
  }
  return group;
}

bool HostGroup::merges_records() const noexcept {
  return even() && gossamer::merges_records(hosts * ranks.size);
}

std::vector<int> HostGroup::leaders() const {
  std::vector<int> leaders;
  for (const std::vector<int>& each : ranks_of) leaders.push_back(each.front());
  return leaders;
}

std::string HostGroup::describe() const {
  std::string text = sentence(ranks.size, ranks.size == 1 ? " rank" : " ranks", " in shared memory");
  std::size_t most = 0;
  for (const std::vector<std::size_t>& cache : caches) most = std::max(most, cache.size());
  if (caches.size() > 1) text += sentence(most * caches.size() == ranks.size ? ", " : ", up to ", most, " at a time");
  if (hosts == 1) return text;
  text += sentence(", then ", hosts, " such groups");
  for (const RankDimension& dimension : between) text += " " + dimension.describe();
  return text;
}

}  // namespace gossamer
