#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "base/error.hpp"

namespace gossamer {

/// "ranks 2, 3 of 4", shortened when there are many. At least one.
inline std::string some_of(const std::vector<int>& ranks, int size) {
  constexpr std::size_t kMostNamed = 16;
  std::string text = ranks.size() == 1 ? "rank " : "ranks ";
  for (std::size_t i = 0; i < std::min(ranks.size(), kMostNamed); ++i) {
    text += (i > 0 ? ", " : "") + std::to_string(ranks[i]);
  }
  if (ranks.size() > kMostNamed) text += sentence(" and ", ranks.size() - kMostNamed, " more");
  return sentence(text, " of ", size);
}

}  // namespace gossamer
