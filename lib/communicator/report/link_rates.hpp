#pragma once

#include "lib/team/team_call.hpp"

namespace gossamer {

/// The rates at which a rank can send to the next ranks of its rings, as far as those are on other hosts.
struct LinkRates {
  std::int64_t slowest_to = -1;  ///< It is −1 if there is no such rank.
  double slowest = 0;            ///< in bytes per second
  double fastest = 0;
};

/// Collective. All ranks send at the same time, as they do in an all-reduce. That takes some tenths of a second, or
/// some twenty round trips.
LinkRates measure_link_rates(TeamCall& call);

}  // namespace gossamer
