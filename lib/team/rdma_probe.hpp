#pragma once

#include <span>
#include <vector>

#include "base/blob.hpp"
#include "base/function_ref.hpp"
#include "lib/bootstrap/bootstrap.hpp"
#include "lib/team/rdma_choice.hpp"

namespace gossamer {

/// The witnesses of a rank, and the ranks whose witness the rank is.
std::vector<int> mutual_witnesses(int rank, std::span<const Place> places);

/// Like gather_blobs(), but only the blobs of the neighbours and of the mutual witnesses are sure to come.
using AddressExchange = FunctionRef<std::vector<Blob>(FunctionRef<Blob()> make)>;

struct ProbedRanks {
  std::span<const int> neighbours;
  std::span<const Place> places;
  AddressExchange exchange;
};

/// Gives each rank one RDMA port, and tries that port by a datagram to each neighbour on another host, and to the
/// witnesses. A port that has a link may lead to another network, or nowhere. Collective and blocking.
///
/// `own`: this rank's report, with nothing reached yet. `context`: for the timeout, and whether memory is shared.
RdmaChoice probe_rdma(Bootstrap& bootstrap, RdmaReport own, const ProbedRanks& ranks, const EndpointContext& context);

}  // namespace gossamer
