#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "lib/communicator/report/rank_figures.hpp"

namespace gossamer {

/// What a job's exchange has cost, and why. docs/reference/details/diagnostics.md describes the fields.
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
  // The next fields are means over the ranks.
  double seconds = 0;
  double steps = 0;
  double waiting_seconds = 0;
  double codec_seconds = 0;
  double bytes_sent = 0;
  double bytes_uncompressed = 0;  ///< An uncompressed all-reduce in each call would have sent so many bytes.

  std::optional<LateRank> slowest_rank;  ///< It is empty unless the other ranks wait for one rank.
  std::optional<LargeRank> largest_rank;
  std::optional<Link> slowest_link;
  std::optional<Outer> outer;
  std::vector<std::string> advice;
};

/// `figures` has those of all ranks, by rank, or only those of this rank.
Report make_report(const Team& team, std::span<const RankFigures> figures);

}  // namespace gossamer
