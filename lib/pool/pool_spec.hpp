#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace gossamer {

class TeamCall;

/// What a rank asks of its part of a pool. goss_pool_options describes the fields.
struct PoolSpec {
  static constexpr std::size_t kMaxRowBytes = std::size_t{1} << 26;

  /// Throws `argument`.
  void expect_valid() const;

  std::size_t row_bytes = 0;
  std::size_t capacity = 0;  ///< In rows.
  bool keeps_newest = false;
  std::string row_type{};
};

/// What all ranks know of each other's specs.
struct PoolRanks {
  std::vector<std::uint64_t> capacities;
};

/// Collective. Throws on all ranks if the specs do not fit together.
PoolRanks compare_specs(TeamCall& call, const PoolSpec& mine);

}  // namespace gossamer
