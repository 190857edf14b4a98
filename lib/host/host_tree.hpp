#pragma once

#include <optional>
#include <vector>

#include "lib/host/host_group.hpp"

namespace gossamer {

/// A rank's part of the tree along which a host merges records. The root has place 0. Up to eight ranks of one cache
/// merge first, and then up to four such groups at a time. The lists have places, in ascending order.
struct HostTree {
  explicit HostTree(const HostGroup& group);

  std::vector<std::size_t> children;
  std::optional<std::size_t> parent;  ///< The root has none.
  std::vector<std::size_t> siblings;  ///< These are all children of the parent.
};

}  // namespace gossamer
