#pragma once

#include <vector>

#include "lib/host/host_group.hpp"

namespace gossamer {

/// What one rank of a HostGroup has to do with the others when they sum by cache: lists of places, in ascending order
/// unless said otherwise.
///
/// Each share has a *summer* in every cache, which sums that share over the cache. In its own cache that is the share's
/// rank. In another cache it is the rank with the same number there, modulo the size of that cache.
struct CacheRanks {
  explicit CacheRanks(const HostGroup& group);

  std::vector<std::size_t> cache;         ///< those that sum first, this rank among them
  std::vector<std::size_t> next;          ///< the others of them, from the one after this rank on
  std::vector<std::size_t> summer;        ///< By place: the summer of that rank's share in this rank's cache.
  std::vector<std::size_t> summed;        ///< This rank is the summer of their shares.
  std::vector<std::size_t> summers;       ///< These are the summers of this rank's share.
  std::vector<std::size_t> counterparts;  ///< `summed` and `summers`, which are the same if all caches have one size
  /// By place: the rank into whose slots the rank at this place writes its sums, the next one of its cache. The values
  /// it has just read from there are still in its core's cache: for two ranks this takes a third less time than own
  /// slots.
  std::vector<std::size_t> slot_of_sums;
  std::vector<std::size_t> readers;  ///< of this rank's slots, and of its sums in the next rank's
};

}  // namespace gossamer
