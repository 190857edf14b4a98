#pragma once

#include <string>

#include "topology/topology.hpp"

namespace gossamer::tools {

/// Why the library cannot all-reduce along this topology; empty if it can.
std::string obstacle_to_all_reduce(const Topology& topology);

/// Throws `memory` if the edges of a dense graph for so many ranks do not fit into the memory.
void expect_room_for_graph(const std::string& spec, int ranks);

}  // namespace gossamer::tools
