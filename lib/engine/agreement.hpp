#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <string>
#include <string_view>

#include "base/dtype.hpp"
#include "base/error.hpp"
#include "base/philox.hpp"

namespace gossamer {

/// The record of the call that a rank is about to make. Ranks exchange their records before the call and compare them.
struct Agreement {
  enum Kind : std::uint8_t { all_reduce, broadcast, group_mean, unregistered };

  std::int32_t rank = 0;
  Kind kind = all_reduce;
  std::uint8_t finite = 1;       ///< 0: this rank's input has NaN or Inf
  std::uint8_t op = 0;           ///< of an all-reduce: its Op, plus kByNccl; if unregistered, plus twice the type
  std::uint8_t refused = 0;      ///< the Status with which this rank's data cannot be used; 0: they can
  std::int32_t root_or_set = 0;  ///< a broadcast's root; an all-reduce's set of tensors (granularity=model) or 0
  std::uint32_t step = 0;        ///< calls, or gossip rounds, that the rank's state of the tensor has seen

  static constexpr std::uint8_t kByNccl = 2;
  /// Added to `op` of the all-reduce of a flush, after which ranks make no outer step.
  static constexpr std::uint8_t kFlush = 16;
  /// Added to `op` of an all-reduce whose `root_or_set` is heir().
  static constexpr std::uint8_t kOtherHeir = 128;
  /// Added to `op` of an all-reduce if the codec's memory in a loaded state was of no use to this rank. All ranks then
  /// begin it anew.
  static constexpr std::uint8_t kBeginsAnew = 64;
  /// Added to `op` of an all-reduce that this rank has begun already, see EarlySum.
  static constexpr std::uint8_t kEarly = 32;
  static constexpr std::uint8_t kMayDiffer = kOtherHeir | kBeginsAnew | kEarly;

  /// The rank in whose place this one has loaded the residual of a saved state. All ranks together must load each
  /// residual once.
  [[nodiscard]] std::int32_t heir() const noexcept { return (op & kOtherHeir) != 0 ? root_or_set : rank; }
  void say_heir(std::int32_t other) noexcept {
    op |= kOtherHeir;
    root_or_set = other;
  }

  /// Of an all-reduce without a registered tensor, whose ranks have compared neither shape nor codec before.
  /// `root_or_set` is the number of elements, and `step` a hash of shape and codec.
  static Agreement of_unregistered(std::uint8_t op, const Shape& shape, std::string_view codec) noexcept {
    const std::uint64_t count = shape.count();
    const std::uint64_t hash = fnv1a(codec.data(), codec.size(), count);
    return {.kind = unregistered,
            .op = static_cast<std::uint8_t>(op + 2 * static_cast<int>(shape.dtype)),
            .root_or_set = static_cast<std::int32_t>(std::min<std::uint64_t>(count, INT32_MAX)),
            .step = static_cast<std::uint32_t>(hash ^ hash >> 32)};
  }

  [[nodiscard]] bool same_call(const Agreement& other) const noexcept {
    // A rank whose data are refused cannot tell who would have summed them.
    const int way = op & ~kMayDiffer;
    const int other_way = other.op & ~kMayDiffer;
    bool same_way = refused != 0 || other.refused != 0 || way / 2 == other_way / 2;
    // Of models, one rank may make its first exchange and another a later one: their steps tell more.
    same_way = same_way || (way / 4 == 1 && other_way / 4 == 1 && step != other.step);
    const bool same_set = ((op | other.op) & kOtherHeir) != 0 || root_or_set == other.root_or_set;
    return kind == other.kind && way % 2 == other_way % 2 && same_way && same_set &&
           (kind != unregistered || step == other.step);
  }
  [[nodiscard]] bool begins_anew() const noexcept { return kind == all_reduce && (op & kBeginsAnew) != 0; }
  /// What `step` counts.
  [[nodiscard]] std::string_view step_unit() const noexcept { return kind == group_mean ? "gossip round" : "call"; }
  /// "all-reduce (mean)"
  [[nodiscard]] std::string describe() const {
    constexpr std::string_view kinds[] = {"all-reduce", "broadcast", "gossip", "all-reduce"};
    const std::string_view name = kind < std::size(kinds) ? kinds[kind] : "an unknown call";
    if (kind == all_reduce) {
      constexpr std::string_view of[] = {"", " of device memory", " of models, the first", " of models' changes"};
      return sentence(name, op % 2 == 0 ? " (sum)" : " (mean)", of[op / 2 % std::size(of)], set(),
                      (op & kFlush) != 0 ? " in a flush" : "");
    }
    if (kind == unregistered) {
      return sentence(name, op % 2 == 0 ? " (sum) of " : " (mean) of ", root_or_set, " ",
                      name_of(static_cast<DType>(op / 2 % 4)), " with the codec of hash ", step);
    }
    if (kind == group_mean) return sentence(name, ", round ", step);
    return kind == broadcast ? sentence(name, " from rank ", root_or_set) : std::string(name);
  }

 private:
  [[nodiscard]] std::string set() const {
    return root_or_set == 0 || (op & kOtherHeir) != 0 ? "" : sentence(" of the set of tensors ", root_or_set);
  }
};
static_assert(sizeof(Agreement) == 16);

/// The data that a rank has passed cannot be used. All ranks that need them throw this, and the communicator goes on.
class DataError : public Error {
 public:
  using Error::Error;
};

/// Throws the error that the other ranks return when `rank` has passed data that cannot be used.
[[noreturn]] inline void fail_for_data(std::string_view tensor, int rank, Status status) {
  throw DataError(status, sentence("the data that rank ", rank, " has passed for '", tensor,
                                   "' cannot be used; its goss_last_error() says why"));
}

/// Throws the error that all ranks return when a sum of uncompressed values has NaN or Inf.
[[noreturn]] inline void fail_for_sum(std::string_view tensor) {
  fail(Status::numeric, "the sum of '", tensor, "' is not finite: NaN or Inf in a rank's input, or an overflow");
}

/// The step that a rank's state of a tensor has reached.
struct StateStep {
  int rank = 0;
  std::uint32_t number = 0;
};

/// Throws `mismatch` if the states of two ranks have reached different steps. `unit`: what a step is.
inline void expect_same_step(std::string_view tensor, std::string_view unit, StateStep theirs, StateStep mine) {
  if (theirs.number == mine.number) return;
  fail(Status::mismatch, "on '", tensor, "' rank ", theirs.rank, " is at ", unit, " ", theirs.number, ", rank ",
       mine.rank, " at ", mine.number, ": load states of one step");
}

}  // namespace gossamer
