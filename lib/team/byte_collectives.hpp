#pragma once

#include <cstddef>
#include <vector>

#include "lib/team/team.hpp"

/// The collective calls on plain bytes. Each is a TeamCall, and returns its traffic. The bytes may be in any memory.
namespace gossamer {

Traffic barrier(const Team& team);

/// `data` may be null only if there are no bytes.
Traffic broadcast_bytes(const Team& team, void* data, std::size_t bytes, int root);

/// The arguments of goss_comm_allgather.
struct ByteGather {
  const void* mine = nullptr;
  std::size_t bytes = 0;
  void* all = nullptr;  ///< If it is null, the ranks exchange only their sizes.
  std::size_t capacity = 0;
};
/// `sizes` gets the number of bytes of each rank.
Traffic all_gather_bytes(const Team& team, const ByteGather& given, std::vector<std::size_t>& sizes);

/// The same call, in place: `parts` and `sizes` have an entry for each rank.
Traffic all_gather_parts(const Team& team, void* const* parts, const std::size_t* sizes);

}  // namespace gossamer
