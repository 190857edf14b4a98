#pragma once

#include <string>
#include <vector>

namespace gossamer {

/// What hwloc knows of this host's NUMA nodes. Nodes have the numbers of the operating system.
struct NumaNodes {
  /// `cores` is a list such as "0-7,64-71". If it is empty, the calling thread's binding counts. Finds no nodes where
  /// hwloc fails.
  static NumaNodes find(const std::string& cores = {});

  /// The node by which a rank is ordered. It depends on the binding alone, and not on where the thread happens to run.
  /// So all unbound ranks of a host have the same.
  [[nodiscard]] int own() const noexcept { return allowed.empty() ? 0 : allowed.front(); }
  /// "2 nodes, and this process may run on node 1"
  [[nodiscard]] std::string describe() const;

  int count = 0;
  std::vector<int> allowed;  ///< The nodes that are nearest to any of the cores, ascending.
};

}  // namespace gossamer
