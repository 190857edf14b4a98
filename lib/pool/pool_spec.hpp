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
  /// The limit of the rows that wait for a deal, and the default bound of a giver's queue.
  static constexpr std::size_t kMaxWaitingBytes = std::size_t{1} << 30;

  /// Throws `argument`.
  void expect_valid() const;
  /// In rows.
  [[nodiscard]] std::size_t queue_bound() const noexcept {
    return queue_rows > 0 ? queue_rows : kMaxWaitingBytes / row_bytes;
  }

  std::size_t row_bytes = 0;
  std::size_t capacity = 0;  ///< In rows.
  bool keeps_newest = false;
  std::string row_type{};
  bool is_stream = false;
  bool drops = false;
  std::size_t queue_rows = 0;
  std::size_t min_rows = 0;
  std::size_t model_bytes = 0;
};

/// What all ranks know of each other's specs.
struct PoolRanks {
  std::vector<std::uint64_t> capacities;
  // Only a stream has the next fields.
  int first_trainer = 0;
  std::size_t min_queue_rows = SIZE_MAX;  ///< Of any giver.
  std::size_t model_bytes = 0;
  std::vector<int> fetchers;  ///< These givers get the models.
};

/// Collective. Throws on all ranks if the specs do not fit together.
PoolRanks compare_specs(TeamCall& call, const PoolSpec& mine);

}  // namespace gossamer
