#pragma once

#include <string>
#include <vector>

#include "base/error.hpp"

namespace gossamer {

/// "ranks 2, 3 of 4", shortened when there are many. At least one.
inline std::string some_of(const std::vector<int>& ranks, int size) {
  constexpr std::size_t kMostNamed = 16;
  return sentence(ranks.size() == 1 ? "rank " : "ranks ", join_some(ranks, kMostNamed), " of ", size);
}

}  // namespace gossamer
