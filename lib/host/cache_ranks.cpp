#include "lib/host/cache_ranks.hpp"

#include <algorithm>
#include <iterator>
#include <set>

namespace gossamer {

CacheRanks::CacheRanks(const HostGroup& group) : summer(group.ranks.size), slot_of_sums(group.ranks.size) {
  const std::size_t own = group.ranks.digit;
  cache = *std::ranges::find_if(group.caches, [own](const auto& each) { return std::ranges::count(each, own) > 0; });
  const std::size_t size = cache.size();
  const auto number = static_cast<std::size_t>(std::ranges::find(cache, own) - cache.begin());
  for (std::size_t i = 1; i < size; ++i) next.push_back(cache[(number + i) % size]);
  std::set<std::size_t> all(cache.begin(), cache.end());
  // This rank's slots also hold the sums of the rank before it, which that rank's counterparts read.
  const std::size_t before = (number + size - 1) % size;
  for (const std::vector<std::size_t>& each : group.caches) {
    summers.push_back(each[number % each.size()]);
    all.insert(each[before % each.size()]);
    for (std::size_t i = 0; i < each.size(); ++i) {
      summer[each[i]] = cache[i % size];
      slot_of_sums[each[i]] = each[(i + 1) % each.size()];
      if (i % size == number) summed.push_back(each[i]);
      if (i % size == before) all.insert(each[i]);
    }
  }
  std::ranges::sort(summed);
  std::ranges::sort(summers);
  std::ranges::set_union(summed, summers, std::back_inserter(counterparts));
  all.insert(counterparts.begin(), counterparts.end());
  readers.assign(all.begin(), all.end());
}

}  // namespace gossamer
