#pragma once

#include <span>
#include <string>
#include <vector>

#include "topology/gossip_graph.hpp"

namespace gossamer {

/// Dimension::shares in proportion to the ranks' rates, by position. A rank's rate is that of its host's fastest link,
/// divided among the host's ranks. Empty if the rates differ by no more than measurements do.
///
/// In a direct exchange of N bytes the owner of a share s sends, and receives, (1 + (n − 2)·s)·N: a slow rank little
/// more than its own data. On a ring every rank would pass on the others' chunks, whatever its own.
std::vector<double> shares_by_rates(const Layout& layout);

/// "chunks of 3.2 to 32 % of a tensor, by the rates of their owners' links"
std::string shares_text(std::span<const double> shares);

}  // namespace gossamer
