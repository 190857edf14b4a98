#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "topology/diagnostics.hpp"
#include "topology/topology.hpp"

namespace gossamer::tools {

/// The options of `gossamer topology`.
struct TopologyOptions {
  std::string spec;
  std::vector<std::string> compare;  ///< specs to compare, or "all": every topology that exists for `ranks`
  int ranks = 8;
  int hosts = 1;  ///< over which the ranks are spread, in blocks
  std::string weights = "auto";
  std::uint64_t seed = 0;
  std::uint64_t bytes = 0;  ///< size of a payload; 0: that of `count` values encoded by `codec`
  std::uint64_t count = 1U << 20U;
  std::string codec = "identity";
  double latency_us = 20;   ///< of the links between ranks, or between hosts if there are several
  double bandwidth = 1.25;  ///< of the same links, in GB/s
  std::string svg;          ///< file for a drawing; empty: none
  std::string dot;          ///< file for the graph in Graphviz's language; empty: none
  std::string layout;       ///< Graphviz's program; empty: fdp for several hosts, else circo
  bool json = false;
};

/// The host of each rank: `ranks` spread over `hosts` in blocks.
std::vector<Place> places_of(const TopologyOptions& options);

/// A topology and its figures.
struct TopologyRow {
  Topology topology;
  Diagnosis diagnosis;
  /// Of gossip between hosts, whose ranks take their mean first; empty where gossip is between ranks.
  std::optional<double> gap_of_hosts;
  std::optional<double> round_seconds_of_hosts = {};
  /// Of an all-reduce whose ranks first sum in shared memory; empty where no host has two ranks.
  std::optional<double> all_reduce_seconds_of_hosts = {};
};

void print_topology(const TopologyOptions& options, const GossipJob& job, const TopologyRow& row);
/// Prints the rows as they come, best first.
void print_comparison(const TopologyOptions& options, const GossipJob& job, const std::vector<TopologyRow>& rows);

/// Draws the graph `dot` by Graphviz's `program` into the file `path`. Throws `system`, saying how to install Graphviz,
/// when it is missing.
void draw_svg(const std::string& dot, const std::string& program, const std::string& path);

/// `gossamer topology`. Returns the exit code.
int run_topology(const TopologyOptions& options);

}  // namespace gossamer::tools
