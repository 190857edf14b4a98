#include "lib/plan/sums/resumed_sum.hpp"

#include <algorithm>

#include "compress/kernels/kernels.hpp"
#include "lib/collectives/block_reducer.hpp"
#include "lib/collectives/direct_exchange.hpp"
#include "lib/collectives/gather_broadcast.hpp"
#include "lib/state/saved_state.hpp"

namespace gossamer {
namespace {

/// The chunks of a larger team are at most as long as the present chunks, so the present slots hold their payloads.
Partition former_partition(const Team& team, const AllReducePlan& usual) {
  std::vector<RankDimension> dimensions = usual.dimensions;
  dimensions.front().size = team.former.value().owners.size();
  const Shape shape{usual.dtype, {usual.partition.count}};
  return AllReducePlan(dimensions, usual.codec, shape, {.message_bytes = team.config.message_bytes}).partition;
}

/// Gives complete sums another factor than their summands have.
class RescalingReducer : public BlockReducer {
 public:
  RescalingReducer(Codec& codec, float factor) noexcept : BlockReducer(*codec.in_blocks()), factor_(factor) {}

  Bytes finish(Chunk chunk, bool fresh, MutableBytes slot) final {
    const float of_summands = operands_.input_scale;
    kernels::rescale(DType::float32, std::as_writable_bytes(touch(chunk, fresh).floats()), factor_ / of_summands);
    operands_.input_scale = factor_;  // The chunk's residual is divided by this number.
    const Bytes payload = BlockReducer::finish(chunk, false, slot);
    operands_.input_scale = of_summands;
    return payload;
  }

 private:
  float factor_;
};

}  // namespace

/// In place of a payload that its owner has kept, a single byte travels: the sender's digit.
class ResumedSum::InheritingReducer final : public RescalingReducer {
 public:
  InheritingReducer(ResumedSum& sum, float mean) noexcept : RescalingReducer(sum.usual_.codec, mean), sum_(sum) {}

  Bytes partial_sum(Chunk chunk, bool fresh, MutableBytes slot) override {
    const Bytes payload = RescalingReducer::partial_sum(chunk, fresh, slot);
    if (checksum_of(payload) != sum_.checksum(chunk.index, sum_.slab_of(chunk), sum_.dimension_.digit)) return payload;
    ++sum_.reused_;
    slot.front() = static_cast<std::byte>(sum_.dimension_.digit);
    return slot.first(1);
  }
  void keep(Chunk chunk, bool fresh, Bytes incoming) override {
    if (incoming.size() == 1)
      incoming = sum_.kept_payload(sum_.slab_of(chunk), static_cast<std::size_t>(incoming.front()));
    RescalingReducer::keep(chunk, fresh, incoming);
  }

 private:
  ResumedSum& sum_;
};

/// Only a BlockCodec has payloads of a known length that depend on nothing but their sender's values.
bool ResumedSum::suits(const Team& team, const AllReducePlan& plan) noexcept {
  if (!team.sums_far_and_directly() || plan.dimensions.size() != 1) return false;
  const RankDimension& dimension = plan.dimensions.front();
  const bool is_even = dimension.direct && dimension.shares.empty() && std::cmp_equal(dimension.size, team.size);
  const std::size_t count = plan.partition.count;
  return is_even && plan.kind == ReducerKind::re_encode && plan.codec.in_blocks() != nullptr && count > 0 &&
         plan.codec.typical_payload(count) <= team.shortcuts.most_payload_bytes();
}

StepContext ResumedSum::former_context(const Team& team, StepContext present) noexcept {
  present.ranks = static_cast<int>(team.former->owners.size());
  present.own.stream = static_cast<std::uint32_t>(team.former->ranks[static_cast<std::size_t>(team.rank)]) + 1;
  if (present.input_scale != 1) present.input_scale = static_cast<float>(1.0 / present.ranks);
  return present;
}

ResumedSum::ResumedSum(const Team& team, const AllReducePlan& usual, const KeptPayloads& kept, Slots& slots)
    : log_(team.log),
      usual_(usual),
      dimension_(usual.dimensions.front()),
      kept_(kept),
      slots_(slots),
      former_(former_partition(team, usual)),
      checksums_(dimension_.size * former_.slabs() * dimension_.size, team.engine->memory()) {
  const FormerTeam& former = team.former.value();
  for (const int rank : dimension_.peers) {
    const auto owner = std::ranges::find(former.owners, former.ranks[static_cast<std::size_t>(rank)]);
    former_digits_.push_back(static_cast<std::size_t>(owner - former.owners.begin()));
  }
}

std::vector<Chunk> ResumedSum::inherited_chunks() const {
  std::vector<Chunk> chunks;
  for (std::size_t slab = 0; slab < former_.slabs(); ++slab) {
    for (std::size_t digit = 0; digit < dimension_.size; ++digit) {
      chunks.emplace_back(former_.chunks(slab, former_digits_[digit], 1)).index = digit;
    }
  }
  return chunks;
}

/// Each orphan becomes a slab.
std::vector<Chunk> ResumedSum::divided_orphans() const {
  std::vector<Chunk> chunks;
  for (std::size_t slab = 0; slab < former_.slabs(); ++slab) {
    for (std::size_t lost = 0; lost < former_.ranks; ++lost) {
      if (std::ranges::count(former_digits_, lost) > 0) continue;
      const Chunk orphan = former_.chunks(slab, lost, 1);
      const Partition pieces{
          .count = orphan.count, .ranks = dimension_.size, .chunk_count = orphan.count, .grain = former_.grain};
      for (std::size_t digit = 0; digit < dimension_.size; ++digit) {
        chunks.emplace_back(pieces.chunks(0, digit, 1)).offset += orphan.offset;
      }
    }
  }
  return chunks;
}

std::uint64_t& ResumedSum::checksum(std::size_t owner, std::size_t slab, std::size_t sender) noexcept {
  return checksums_[(owner * former_.slabs() + slab) * dimension_.size + sender];
}

Bytes ResumedSum::kept_payload(std::size_t slab, std::size_t sender) const noexcept {
  return sender < former_digits_.size() ? kept_.place(slab, former_digits_[sender]) : MutableBytes();
}

Task ResumedSum::sum_inherited(Call& call, Operands operands, float mean) {
  for (std::size_t slab = 0; slab < former_.slabs(); ++slab) {
    for (std::size_t sender = 0; sender < dimension_.size; ++sender) {
      checksum(dimension_.digit, slab, sender) = checksum_of(kept_payload(slab, sender));
    }
  }
  // The call's headers may still be under way, and no all-reduce uses the tags of a broadcast.
  const MutableBytes all = std::as_writable_bytes(std::span(checksums_));
  co_await gather_records(call, usual_.dimensions, Phase::broadcast, {all, all.size() / dimension_.size});
  AllReducePlan plan = usual_;
  plan.partition.listed = inherited_chunks();
  AllReduce sum(call.engine, std::move(plan), &slots_,
                [&](Slots&) { return std::make_unique<InheritingReducer>(*this, mean); });
  co_await sum.run(call, operands);
}

Task ResumedSum::sum_orphans(Call& call, Operands operands, float mean) {
  AllReducePlan plan = usual_;
  plan.partition.listed = divided_orphans();
  ++plan.round;
  AllReduce sum(call.engine, std::move(plan), nullptr,
                [&](Slots&) { return std::make_unique<RescalingReducer>(usual_.codec, mean); });
  co_await sum.run(call, operands);
}

/// The orphans keep the links busy while the checksums travel.
Task ResumedSum::run(Call& call, Operands operands, float mean) {
  co_await side_by_side(call, sum_inherited(call, operands, mean), sum_orphans(call, operands, mean));
  log_.debug(call.title(), " is resumed: ", reused_, " of ", former_.slabs() * (dimension_.size - 1),
             " payloads had arrived");
}

}  // namespace gossamer
