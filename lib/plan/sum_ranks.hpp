#pragma once

#include <vector>

#include "lib/team/team.hpp"

namespace gossamer {

/// The ranks between which a sum goes by messages: all ranks of a team, or those that have the same share on their
/// hosts.
struct SumRanks {
  const Team& team;
  const std::vector<RankDimension>& dimensions;  ///< They belong to the team, or to a level that outlives the sum.

  [[nodiscard]] bool are_all() const noexcept { return &dimensions == &team.dimensions; }
  [[nodiscard]] int size() const noexcept { return static_cast<int>(ranks_of(dimensions)); }
  /// The same dimensions without this rank's place in them.
  [[nodiscard]] std::vector<Dimension> summed() const { return {dimensions.begin(), dimensions.end()}; }
  /// The dimensions along which an all-reduce of `count` values goes. A short or coarse one may take shortcuts.
  [[nodiscard]] const std::vector<RankDimension>& dimensions_for(Codec& codec, std::size_t count) const noexcept {
    if (wants_few_hops(codec)) return team.shortcuts.for_few_hops(dimensions);
    return team.shortcuts.for_sum(dimensions, codec, count);
  }
  /// On few hops a host has several senders, whose long messages would be in each other's way on its link. Far hosts
  /// need long messages to fill theirs.
  [[nodiscard]] std::size_t message_bytes_for(const Codec& codec) const {
    const bool has_several_senders = wants_few_hops(codec) && &team.shortcuts.for_few_hops(dimensions) != &dimensions;
    const bool shortens = has_several_senders && !team.shortcuts.are_far() && !are_on_one_host(team.places);
    return team.config.message_bytes / (shortens ? limits::kShorterOnFewHops : 1);
  }
  [[nodiscard]] bool wants_few_hops(const Codec& codec) const noexcept {
    return codec.is_coarse() && !team.config.names_topology;
  }
};

}  // namespace gossamer
