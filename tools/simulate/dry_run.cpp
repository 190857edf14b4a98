#include "tools/simulate/dry_run.hpp"

#include <memory>

#include "lib/plan/sum_ranks.hpp"

namespace gossamer::simulation {
namespace {

/// In place of a payload. A frame has a number of the same type before each payload.
using PayloadLength = std::uint32_t;

/// Computes nothing. Values that travel uncompressed are a range of the tensor's addresses, as in a real call. Any
/// other payload is replaced by its length.
class DryReducer final : public Reducer {
 public:
  DryReducer(const AllReducePlan& plan, const Codec& codec) noexcept : plan_(plan), codec_(codec) {}

  void begin(const Operands& operands) override { tensor_ = operands.data; }
  Bytes partial_sum(Chunk chunk, bool /*fresh*/, MutableBytes slot) override { return payload(chunk, slot); }
  Bytes pass(Chunk chunk, bool /*fresh*/, Bytes /*incoming*/, MutableBytes slot) override {
    return payload(chunk, slot);
  }
  void keep(Chunk /*chunk*/, bool /*fresh*/, Bytes /*incoming*/) override {}
  Bytes finish(Chunk chunk, bool /*fresh*/, MutableBytes slot) override { return payload(chunk, slot); }
  void place(Chunk /*chunk*/, Bytes /*payload*/) override {}
  void settle() override {}
  [[nodiscard]] bool finite() const noexcept override { return true; }
  void next_slab() noexcept override {}

 private:
  [[nodiscard]] Bytes payload(Chunk chunk, MutableBytes slot) const {
    if (plan_.in_place) return {tensor_ + chunk.offset * plan_.element_bytes, chunk.count * plan_.element_bytes};
    ByteWriter writer(slot);
    writer.put(static_cast<PayloadLength>(codec_.max_payload(chunk.count)));
    return writer.written();
  }

  const AllReducePlan& plan_;
  const Codec& codec_;
  const std::byte* tensor_ = nullptr;
};

}  // namespace

DryRun::DryRun(const Team& team, const std::vector<RankDimension>& dimensions, const Shape& shape,
               std::string_view codec)
    : choice_(make_codec(codec, shape)),
      codec_(*choice_.codec->stepwise()),
      plan_(SumRanks{team, dimensions}.dimensions_for(codec_, shape.count()), codec_, shape,
            {.message_bytes = SumRanks{team, dimensions}.message_bytes_for(codec_),
             .saves_memory = team.shortcuts.are_far()}),
      tensor_(shape.bytes()),
      slot_memory_(plan_.slot_bytes),
      slots_(slot_memory_.bytes()),
      call_(*team.engine, "dry run"),
      all_reduce_(*team.engine, plan_, &slots_,
                  [this](Slots& /*slots*/) { return std::make_unique<DryReducer>(plan_, codec_); }) {}

void DryRun::run(Station& station) {
  call_.begin("all-reduce", Tag::of_call(Tag::id_of(call_.name()), calls_++));
  call_.all_joined();
  station.weigh = [this](Bytes message) { return weigh(message); };
  call_.engine.run(call_, all_reduce_.run(call_, {.data = tensor_.bytes().data()}));
  station.weigh = nullptr;
}

Freight DryRun::weigh(Bytes message) const {
  if (plan_.in_place) return {message.size(), false};
  std::size_t wire_bytes = 0;
  for (ByteReader reader(message); reader.remaining() > 0;) {
    if (plan_.framed) wire_bytes += reader.take(sizeof(PayloadLength)).size();
    wire_bytes += reader.get<PayloadLength>();
  }
  return {wire_bytes};
}

}  // namespace gossamer::simulation
