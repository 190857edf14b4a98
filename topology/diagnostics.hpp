#pragma once

#include <cstddef>
#include <optional>

#include "topology/links.hpp"
#include "topology/topology.hpp"

namespace gossamer {

/// The payload that ranks send in a gossip round, and the links that it takes.
struct GossipJob {
  double payload_bytes = 1 << 20;  ///< sent to each receiver
  Links links;
  std::size_t sharing = 1;  ///< If the vertices are hosts: so many ranks of each host share the payload.
};

/// The smallest and the largest value over all ranks and all rounds of a period.
struct Range {
  std::size_t least = 0;
  std::size_t most = 0;
};

/// How fast gossip mixes on a topology, and what it costs. Times are predictions.
struct Diagnosis {
  double spectral_gap = 1;
  std::optional<double> least_eigenvalue;  ///< see Topology::least_eigenvalue()
  bool exact = false;                      ///< all ranks have equal values after some rounds
  double rounds = 0;                 ///< until disagreement is 1/1000 of the first, or 0 if `exact`; infinity: never
  Range in_degree;                   ///< in one round
  Range out_degree;                  ///< in one round
  std::size_t connections = 0;       ///< of the rank with most, for all rounds and collectives
  int diameter = 0;                  ///< in edges of all rounds
  double bytes_per_round = 0;        ///< sent by a rank, mean over ranks and rounds
  double round_seconds = 0;          ///< mean over a period
  double seconds = 0;                ///< rounds · round_seconds
  std::size_t all_reduce_steps = 0;  ///< of an exact all-reduce along the dimensions
  double all_reduce_seconds = 0;     ///< of an exact all-reduce of payload_bytes
};

/// See Diagnosis::round_seconds.
double round_seconds(const Topology& topology, const GossipJob& job);
/// See Diagnosis::all_reduce_seconds.
double all_reduce_seconds(const Topology& topology, const GossipJob& job);

/// Takes the time of Topology::spectral_gap() and diameter_of(); on exact graphs it also simulates up to n · period
/// rounds.
Diagnosis diagnose(const Topology& topology, const GossipJob& job);

}  // namespace gossamer
