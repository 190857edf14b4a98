#pragma once

#include <cstddef>
#include <span>
#include <vector>

#include "base/function_ref.hpp"
#include "lib/collectives/dimension.hpp"
#include "lib/engine/call.hpp"

namespace gossamer {

/// Whether so many ranks merge their records. Fewer ranks gather them, which gives every rank all details at once.
[[nodiscard]] bool merges_records(std::size_t ranks) noexcept;

/// The digits with which a rank exchanges its record along a dimension that has chords.
[[nodiscard]] std::vector<std::size_t> chords_of(const RankDimension& dimension);

/// A rank's short record, and the way to make one record of several.
struct MergedRecord {
  MutableBytes own;  ///< These bytes lie in a block of Engine::memory().
  /// Replaces `own` by what the records say together. `own` is among the records, and all ranks that merge the same
  /// records get them in the same order.
  FunctionRef<void(const std::vector<const std::byte*>& records)> merge;
};

/// An all-reduce of one short record. Its memory does not depend on the number of ranks. Its steps grow as their
/// logarithm, unless a dimension is a ring without chords.
class RecordMerge {
 public:
  /// `dimensions` must outlive this object.
  RecordMerge(MessageMemory& memory, const std::vector<RankDimension>& dimensions, std::size_t record_bytes);

  /// When the coroutine ends, all ranks have joined the call, and `record.own` stands for the records of all ranks.
  Task run(Call& call, MergedRecord record);

 private:
  /// The digits with which a rank exchanges messages in one step.
  struct Step {
    std::span<const std::size_t> to = {};
    std::span<const std::size_t> from = {};  ///< These digits are in ascending order.
    bool brings_result = false;              ///< The record that comes replaces the rank's own.
  };

  Task with_all(Call& call, const RankDimension& dimension);
  Task by_doubling(Call& call, const RankDimension& dimension);
  Task along_ring(Call& call, const RankDimension& dimension);
  Task take(Call& call, const RankDimension& dimension, Step step);

  const std::vector<RankDimension>& dimensions_;
  MessageVector<> incoming_;
  std::vector<const std::byte*> records_;
  MergedRecord record_;
};

}  // namespace gossamer
