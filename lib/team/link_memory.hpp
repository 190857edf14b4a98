#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "topology/links.hpp"

namespace gossamer {

/// Tells links apart: by the two NUMA nodes that they join within a host, or by the two hosts.
using LinkKind = std::pair<std::pair<std::uint64_t, int>, std::pair<std::uint64_t, int>>;

/// The links of a process's own place, as earlier teams have measured them. A host that has left may return, so its
/// link stays.
using LinkMemory = std::map<LinkKind, Link>;

}  // namespace gossamer
