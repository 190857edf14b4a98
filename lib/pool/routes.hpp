#pragma once

#include <cstdint>
#include <span>
#include <vector>

/// How rows find their ranks without an address. The ranks are cut into parts of consecutive ranks. A row goes to a
/// part by a chance that follows the part's capacity, and is sent to one rank of that part. The next hop cuts that part
/// again, until the part is a single rank.
namespace gossamer {

/// Where a rank's rows go in one hop.
struct DealHop {
  struct Way {
    int rank = 0;
    std::uint64_t end = 0;  ///< This is the sum of the capacities to which this way and the earlier ways lead.
  };
  /// The first way is that of the rows that stay. If a rank has a way to another rank, that rank has a way back. Such a
  /// way may lead to no capacity.
  std::vector<Way> ways;

  [[nodiscard]] std::uint64_t capacity() const noexcept { return ways.back().end; }
  /// Returns the number of the way for a lot below capacity().
  [[nodiscard]] std::size_t way_of(std::uint64_t lot) const noexcept {
    std::size_t number = 0;
    for (const Way& way : ways) number += way.end <= lot ? 1 : 0;
    return number;
  }
};

/// Returns at least one hop. Some rank must have a capacity. Among 4,096 ranks or fewer, the hops of a rank lead to at
/// most 24 other ranks.
std::vector<DealHop> deal_hops(int rank, std::span<const std::uint64_t> capacities);

}  // namespace gossamer
