#pragma once

#include "lib/collectives/all_reduce.hpp"
#include "lib/collectives/kept_payloads.hpp"
#include "lib/team/team.hpp"

namespace gossamer {

/// One all-reduce that the survivors of a team make again, without sending the payloads that have already arrived.
///
/// Each survivor keeps the chunks that it has owned, and encodes its values as it did in the former team. The owners
/// tell the checksums of their KeptPayloads. A payload with the same checksum does not travel again, so the result
/// does not depend on what has arrived. The chunks of the lost ranks are *orphans*, which the survivors divide.
class ResumedSum {
 public:
  /// Whether the payloads of such an all-reduce are worth keeping. The answer is the same on all ranks.
  [[nodiscard]] static bool suits(const Team& team, const AllReducePlan& plan) noexcept;
  /// Returns the context in which this rank has encoded its values in the former team.
  [[nodiscard]] static StepContext former_context(const Team& team, StepContext present) noexcept;

  /// The team has a former team. `usual` suits the team, and `slots` belong to that plan. All arguments must outlive
  /// this object.
  ResumedSum(const Team& team, const AllReducePlan& usual, const KeptPayloads& kept, Slots& slots);
  ResumedSum(ResumedSum&&) = delete;

  /// The operands have the input scale of former_context(). The result is the survivors' sum times `mean`.
  Task run(Call& call, Operands operands, float mean);

 private:
  class InheritingReducer;

  [[nodiscard]] std::vector<Chunk> inherited_chunks() const;
  [[nodiscard]] std::vector<Chunk> divided_orphans() const;
  [[nodiscard]] std::size_t slab_of(Chunk chunk) const noexcept { return chunk.offset / former_.slab_count(); }
  /// Owners and senders are digits of the present team.
  [[nodiscard]] std::uint64_t& checksum(std::size_t owner, std::size_t slab, std::size_t sender) noexcept;
  [[nodiscard]] Bytes kept_payload(std::size_t slab, std::size_t sender) const noexcept;
  Task sum_inherited(Call& call, Operands operands, float mean);
  Task sum_orphans(Call& call, Operands operands, float mean);

  const Log& log_;
  const AllReducePlan& usual_;
  const RankDimension& dimension_;
  const KeptPayloads& kept_;
  Slots& slots_;
  Partition former_;
  std::vector<std::size_t> former_digits_;  // by present digit
  MessageVector<std::uint64_t> checksums_;
  std::size_t reused_ = 0;  // payloads
};

}  // namespace gossamer
