#pragma once

#include <array>
#include <vector>

#include "lib/communicator/communicator.hpp"
#include "lib/communicator/report/link_rates.hpp"

namespace gossamer {

/// What the exchange has cost in some stretch of the job.
struct Cost {
  double seconds = 0;
  double steps = 0;
  double exchanges = 0;        ///< See Reading.
  double waiting_seconds = 0;  ///< The program was blocked, and no codec worked.
  double codec_seconds = 0;
  double tls_seconds = 0;  ///< This rank has encrypted or decrypted.
  double bytes_sent = 0;
  double dense_bytes = 0;
  double plain_dense_bytes = 0;  ///< See Reading, as for the next field.
  double plain_bytes_sent = 0;
  double unseen_waits = 0;  ///< If there are any, the waiting is all the time in which calls were under way.
};

/// What a rank contributes to the report.
struct RankFigures {
  std::array<char, 72> host{};  ///< The name ends with a NUL.
  std::uint64_t joined = 0;     ///< See Observations.
  Cost total;                   ///< Its steps are the calls on the tensor that has had the most.
  Cost recent;                  ///< See History.
  double usual_wait = -1;       ///< in a recent step. It is negative if there have been too few steps to tell.
  std::uint64_t cargo = 0;      ///< This Cargo has recently sent the most bytes.
  double times_larger = 0;
  OuterFigures outer;
  LinkRates links;
};

/// Local.
RankFigures own_figures(const Communicator& comm);
/// Collective. Returns the figures of all ranks, by rank. Measures the links, unless the last call has just done that.
/// For `patience_seconds` see TeamCall::make_last().
std::vector<RankFigures> gather_figures(Communicator& comm, std::optional<double> patience_seconds = {});

}  // namespace gossamer
