#pragma once

#include "lib/team/team_call.hpp"

namespace gossamer {

/// A rank's links to the next ranks of its rings, as far as those are on other hosts.
struct LinkRates {
  std::int32_t slowest_to = -1;   ///< It is −1 if there is no such rank.
  std::int32_t farthest_to = -1;  ///< The same holds here.
  double slowest = 0;             ///< in bytes per second
  double fastest = 0;
  double round_trip = 0;  ///< in seconds, to the farthest rank
};

/// The rates that a report has measured, and when.
struct MeasuredLinks {
  LinkRates rates;
  Clock::time_point time;
  double exchanges = 0;  ///< See Reading.
};

/// Collective. All ranks send at the same time, as they do in an all-reduce. That takes some tenths of a second, or
/// some twenty round trips.
LinkRates measure_link_rates(TeamCall& call);

}  // namespace gossamer
