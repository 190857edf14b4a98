#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/bytes.hpp"
#include "base/dtype.hpp"

namespace gossamer {

/// What an all-reduce makes of the ranks' values. The first two have the values of `goss_op`.
enum class Op : std::uint8_t {
  sum,
  mean,
  mean_of_models,   ///< The first exchange of outer steps. It is uncompressed, whatever the tensor's codec is.
  mean_of_changes,  ///< A later exchange, of how far the models have moved.
};
[[nodiscard]] constexpr bool is_mean(Op op) noexcept {
  return op != Op::sum;
}

/// What an all-reduce without a tensor computes. Integers travel under the floating-point type of their width.
enum class Reduction : std::uint8_t {
  sum,     ///< The Op says whether the sum becomes a mean.
  bucket,  ///< The sum of the small tensors of an Average.
  minimum,
  maximum,
  sum_of_integers,
  minimum_of_integers,
  maximum_of_integers,
};
/// Whether the reduction never rounds.
[[nodiscard]] constexpr bool is_exact(Reduction reduction) noexcept {
  return reduction >= Reduction::minimum;
}
[[nodiscard]] constexpr bool is_of_integers(Reduction reduction) noexcept {
  return reduction >= Reduction::sum_of_integers;
}
/// "float32", "int64"
[[nodiscard]] std::string_view name_of(DType dtype, Reduction reduction) noexcept;

/// Describes the collective call that a rank is about to make. The ranks exchange and compare their headers before any
/// data change.
struct CallHeader {
  enum class Kind : std::uint8_t {
    // These are calls on a tensor.
    all_reduce,
    broadcast,
    gossip,
    unregistered_all_reduce,
    reduce_scatter,
    all_gather,
    // These are calls of the whole team.
    barrier,
    registration,
    sharded_registration,
    allocation,
    broadcast_of_bytes,
    all_gather_of_bytes,
    report,
    pool,
    pool_load,
    first_mix,
  };

  std::int32_t rank = 0;
  Kind kind : 4 = Kind::all_reduce;
  // Only an Average sets the next four flags.
  bool of_arrays : 1 = false;      ///< The call is goss_allreduce_arrays.
  bool of_sums : 1 = false;        ///< The tensors get sums, not means.
  bool needs_headers : 1 = false;  ///< Only the tensors' own headers can tell whether the rank's values are finite.
  bool has_loaded : 1 = false;     ///< A tensor has a loaded state that only an all-reduce by its own plan applies.
  Op op : 2 = Op::sum;
  bool may_overflow : 1 = false;  ///< The rank cannot rule out NaN or Inf in a reduce-scatter or a bucket.
  bool is_unchanged : 1 = false;  ///< The rank's shard is the same as in the last all-gather.
  bool is_isotropic : 1 = false;  ///< The all-reduce is an IsotropicMean.
  Reduction reduction : 3 = Reduction::sum;
  std::uint8_t refusal = 0;   ///< The Status with which the rank's data or arguments are refused; 0 if they are not.
  bool is_finite : 1 = true;  ///< The rank's input has neither NaN nor Inf.
  bool by_nccl : 1 = false;   ///< The data are in device memory, and NCCL sums them first.
  bool flushes : 1 = false;   ///< No outer step follows this all-reduce.
  bool has_other_owner : 1 = false;  ///< The rank has loaded a residual in place of the rank in `argument`.
  bool resets_codec : 1 = false;     ///< The rank could not load the codec's memory, so all ranks reset theirs.
  bool is_speculative : 1 = false;   ///< The rank has begun its sum already; see NetworkLevel.
  std::uint8_t dtype : 2 = 0;        ///< The DType of an all-reduce without a tensor.
  /// The root of a broadcast, the hash of an all-reduce's layout, or the count of an all-reduce without a tensor.
  /// An average has the length of its list.
  std::int32_t argument = 0;
  /// The calls or gossip rounds that the rank's state has seen. A call without a tensor has a hash of count and codec,
  /// and an average has a hash of its list.
  std::uint32_t step = 0;

  /// For an all-reduce without a tensor, whose ranks have compared neither shape nor codec before.
  static CallHeader of_unregistered(Reduction reduction, const Shape& shape, std::string_view codec) noexcept;

  /// The rank whose residual this rank has. Each saved residual must be loaded by only one rank.
  [[nodiscard]] std::int32_t residual_owner() const noexcept { return has_other_owner ? argument : rank; }
  /// "all-reduce (mean)"
  [[nodiscard]] std::string describe() const;
};
static_assert(sizeof(CallHeader) == 16);

/// Whether two records begin with headers that differ only in the rank.
[[nodiscard]] inline bool is_same_but_rank(Bytes a, Bytes b) noexcept {
  constexpr std::size_t kRank = sizeof(CallHeader::rank);
  return std::memcmp(a.data() + kRank, b.data() + kRank, sizeof(CallHeader) - kRank) == 0;
}

/// Whether both headers are of an Average, with the same list and the same op.
[[nodiscard]] inline bool is_same_average(const CallHeader& a, const CallHeader& b) noexcept {
  return a.reduction == Reduction::bucket && b.reduction == Reduction::bucket && a.argument == b.argument &&
         a.step == b.step && a.of_sums == b.of_sums;
}

/// "all-reduce", "goss_alloc"
[[nodiscard]] std::string_view name_of(CallHeader::Kind kind) noexcept;

/// Throws `mismatch` unless both ranks make the same call, with states of the same step. `tensor` is empty for a call
/// of the whole team.
void expect_same_call(std::string_view tensor, const CallHeader& theirs, const CallHeader& mine);

}  // namespace gossamer
