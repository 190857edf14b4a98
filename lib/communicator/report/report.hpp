#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "lib/communicator/report/rank_figures.hpp"

namespace gossamer {

/// What a job's exchange has cost, and why. docs/performance.md describes the fields.
struct Report {
  struct Rank {
    int number = 0;
    std::string host;
  };
  struct LateRank {
    Rank rank;
    double seconds_per_step = 0;
  };
  struct LargeRank {
    Rank rank;
    double times = 0;
  };
  struct Link {
    Rank from;
    Rank to;
    double bytes_per_second = 0;
    double fastest_bytes_per_second = 0;  ///< of all links
  };
  struct Trip {
    Rank from;
    Rank to;
    double seconds = 0;  ///< there and back
  };
  struct Outer {
    double change = 0;     ///< The length of the mean change, over the length of the weights.
    double agreement = 0;  ///< It is 1 if all ranks make the same change, and 1/n if their changes are unrelated.
    double least_gain = 0;
    double most_gain = 0;
  };

  int ranks = 0;
  int hosts = 0;
  bool is_of_all_ranks = true;  ///< Otherwise the figures are those of the rank that reports.
  std::string transport;
  std::string step = "step";  ///< It is "exchange" if the library sees only the exchanges of outer steps.
  bool uses_rings = true;     ///< Otherwise the job gossips along other links than those that are measured.
  Cost total;                 ///< the mean over the ranks that have been members for longest
  Cost recent;                ///< the mean over all ranks
  // The next fields, and the late rank, are of the recent stretch.
  double least_waiting_share = 0;  ///< of any rank
  Cargo cargo = Cargo::other;

  std::optional<LateRank> slowest_rank;  ///< It is empty unless the other ranks wait for one rank.
  std::optional<LargeRank> largest_rank;
  std::optional<Link> slowest_link;
  std::optional<Trip> farthest_link;
  std::optional<Outer> outer;
  std::vector<std::string> advice;

  /// Against an uncompressed all-reduce in each call. An uncompressed call saves nothing, whichever way it takes.
  [[nodiscard]] double bytes_saved(const Cost& cost) const noexcept {
    const double by_ring = (cost.dense_bytes - cost.plain_dense_bytes) * 2 * (ranks - 1) / ranks;
    return std::max(0.0, by_ring - (cost.bytes_sent - cost.plain_bytes_sent));
  }
};

/// `figures` has those of all ranks, by rank, or only those of this rank.
Report make_report(const Team& team, std::span<const RankFigures> figures);

}  // namespace gossamer
