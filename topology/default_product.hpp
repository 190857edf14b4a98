#pragma once

#include <cstddef>

#include "topology/gossip_graph.hpp"

namespace gossamer {

/// Where the user names no topology, all-reduces between up to so many hosts take the ring.
inline constexpr std::size_t kMostHostsOfDefaultRing = 32;

/// The product that all-reduces between more hosts take instead. The layout's order stays.
ProductGraph default_product(const Layout& layout);

}  // namespace gossamer
