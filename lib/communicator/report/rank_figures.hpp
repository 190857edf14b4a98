#pragma once

#include <array>
#include <vector>

#include "lib/communicator/communicator.hpp"
#include "lib/communicator/report/link_rates.hpp"

namespace gossamer {

/// What a rank contributes to the report.
struct RankFigures {
  std::array<char, 64> host{};  ///< The name ends with a NUL.
  double seconds = 0;
  double steps = 0;  ///< The calls on the tensor that has had the most.
  double waiting_seconds = 0;
  double longest_call = 0;
  double codec_seconds = 0;
  double bytes_sent = 0;
  double dense_bytes = 0;
  double times_larger = 0;
  OuterFigures outer;
  LinkRates links;
};

/// Local.
RankFigures own_figures(const Communicator& comm);
/// Collective. Returns the figures of all ranks, by rank. The first call on a team measures the links. For
/// `patience_seconds` see TeamCall::make_last().
std::vector<RankFigures> gather_figures(Communicator& comm, std::optional<double> patience_seconds = {});

}  // namespace gossamer
