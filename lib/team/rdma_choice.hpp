#pragma once

#include <map>
#include <span>
#include <string>
#include <vector>

#include "topology/topology.hpp"
#include "transport/rdma.hpp"

namespace gossamer {

/// What a rank has found out about RDMA.
struct RdmaReport {
  RdmaOffer offer;              ///< after the probe with one port at most
  bool had_rdma = false;        ///< in the last view of a group whose members come and go
  std::map<int, bool> reached;  ///< for each rank that this rank wants to reach by RDMA
};

/// Thrown by a rank whose own host has no RDMA, although the other hosts have.
class CutOffError : public Error {
 public:
  using Error::Error;
};

/// What a rank makes of the reports of all ranks.
struct RdmaChoice {
  /// Any two ranks choose alike.
  static RdmaChoice of(int rank, std::span<const RdmaReport> reports, std::span<const Place> places);
  /// Throws `system` if this rank cannot take part: RDMA was asked for by name, or its host has lost RDMA.
  void expect_allowed() const;

  RdmaPlan plan;
  bool is_used = false;  ///< by any rank
  std::string warning;   ///< the same on all ranks; empty if everything works
  std::string refusal;   ///< see expect_allowed(); empty: none
  bool is_cut_off = false;
};

/// For each rank a rank of each of the next two and the previous two hosts, if there are three hosts or more.
std::vector<std::vector<int>> witnesses_of_ranks(std::span<const Place> places);

}  // namespace gossamer
