#pragma once

#include <span>
#include <vector>

#include "lib/engine/call.hpp"

namespace gossamer {

/// Replaces `values` by their sums over the ranks that live and can reach each other, with the same bits on all of
/// these ranks. The ranks need not agree on who has failed: they find a tree, sum towards its root, and hand the sum
/// down. If a rank dies meanwhile, the parts of the tree end with sums of their own.
///
/// This rank exchanges messages with `neighbours`, each of which has this rank as a neighbour, too. No path between two
/// ranks is longer than `longest_path`. A neighbour that makes a round instead sends up to `round_bytes` after its
/// note, and causes `mismatch`.
Task sum_among_survivors(Call& call, std::vector<int> neighbours, int longest_path, std::span<double> values,
                         std::size_t round_bytes);

}  // namespace gossamer
