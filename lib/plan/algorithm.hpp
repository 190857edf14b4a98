#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace gossamer {

/// The ways to sum an array. docs/contributing/algorithms.md describes each.
enum class Algorithm {
  shards,         ///< ShardedLevels
  isotropic,      ///< IsotropicMean
  combination,    ///< ExactReduction
  nccl,           ///< a LocalLevel with a GpuSum
  host_shares,    ///< a LocalLevel with a MemorySum
  host_codec,     ///< a HostSum with a codec
  linear,         ///< LinearSum
  stepwise,       ///< StepwiseSum
  gathered,       ///< GatheredSum
  piggyback,      ///< PiggybackSum
  shared_memory,  ///< a HostSum without a codec
  pipeline,       ///< ExactSum
};

/// All on which the choice of an algorithm depends. The ranks of a sum come to the same choice.
struct SumFacts {
  enum class Codec { none, stepwise, linear };

  std::size_t bytes = 0;
  std::size_t element_bytes = 4;
  Codec codec = Codec::none;
  int ranks = 1;               ///< of the team
  bool sends_messages = true;  ///< The ranks are several, and do not all read each other's records in shared memory.
  bool has_slots = false;      ///< The ranks of each host have shared memory for this sum.
  bool is_sharded = false;
  bool flattens = false;        ///< The sum is an outer step that flattens matrices.
  bool is_combination = false;  ///< The call asks for minima, maxima or integers.
  bool has_tensor = true;       ///< The codec has a state that lasts.
  bool by_nccl = false;
  bool compresses_sums = false;               ///< A codec is to compress the sums of hosts, and not each rank's values.
  std::optional<std::size_t> record_bytes{};  ///< So many bytes of data fit beside a rank's header.
  std::size_t piggyback_bytes = 0;            ///< The messages of the headers can sum so many bytes.
};

struct AlgorithmChoice {
  Algorithm algorithm;
  std::string_view reason;

  /// The algorithm's name, and the reason.
  [[nodiscard]] std::string describe() const;
};

/// Has no side effects. After `nccl` and `host_shares` a second choice says how the hosts sum a share.
[[nodiscard]] AlgorithmChoice choose_algorithm(const SumFacts& facts) noexcept;

/// The most bytes of data for which the record of a registered tensor has room.
[[nodiscard]] std::size_t most_record_bytes(int ranks) noexcept;

}  // namespace gossamer
