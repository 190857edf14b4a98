#include "lib/tensor/gossip_format.hpp"

#include <algorithm>
#include <cmath>

namespace gossamer {
namespace {

static_assert(sizeof(Measured) == 3 * sizeof(float) && sizeof(Gains::History) == 8 * sizeof(float));

/// Shows `file` the parts in their saved order. `plain` gets bytes that are saved as they are, and `numbers` gets
/// numbers of the common model's precision.
template <typename File>
void visit_gossip(const GossipState& state, GossipParts parts, File& file) {
  const auto floats = [&](std::span<float> values) { file.plain(std::as_writable_bytes(values)); };
  if (parts == GossipParts::all) {
    std::ranges::for_each(state.own.method, floats);
    file.plain(state.own.late_round);
    std::ranges::for_each(state.own.isotropic, floats);
    for (const GossipState::Fragment& fragment : state.own.fragments) {
      floats(fragment.residual);
      floats(fragment.codec);
      file.plain(std::as_writable_bytes(std::span(fragment.measured, 1)));
      std::ranges::for_each(fragment.isotropic, floats);
    }
  }
  if (LateResult* const late = state.common.late) {
    file.numbers(late->correction);
    file.stage(*late);
  }
  if (CommonModel::State* const model = state.common.model) {
    file.numbers(model->weights);
    file.numbers(model->momentum);
    for (Gains::Fragment& fragment : model->gains.fragments()) {
      file.plain(std::as_writable_bytes(std::span(&fragment.history, 1)));
      floats(fragment.gains);
    }
    file.flags(*model);
  }
}

struct GossipCounter {
  bool widens = false;
  std::size_t bytes = 0;

  void plain(Bytes part) noexcept { bytes += part.size(); }
  void numbers(Bytes part) noexcept { bytes += widens ? part.size() / 2 : part.size(); }
  void stage(const LateResult& /*late*/) noexcept { bytes += sizeof(float); }
  void flags(const CommonModel::State& /*model*/) noexcept { bytes += sizeof(float); }
};

// The stage of a late exchange is one float. Its whole part counts the fragments from 1. Its sign is negative while the
// exchange is owed, and a newcomer adds a half.
//
// The flags of a common model are one float, too: the sum of 1 if the model is known, and 2 if its steps blend.

struct GossipOutput {
  ByteWriter& writer;

  void plain(Bytes part) const { writer.put_bytes(part); }
  void numbers(Bytes part) const { writer.put_bytes(part); }
  void stage(const LateResult& late) const {
    const auto number = static_cast<float>(late.fragment + 1);
    switch (late.stage) {
      case LateResult::Stage::none:
        return writer.put(0.0F);
      case LateResult::Stage::owed:
        return writer.put(-number);
      case LateResult::Stage::owed_by_newcomer:
        return writer.put(-number - 0.5F);
      case LateResult::Stage::arrived:
        return writer.put(number);
    }
  }
  void flags(const CommonModel::State& model) const {
    writer.put((model.is_known ? 1.0F : 0.0F) + (model.blends ? 2.0F : 0.0F));
  }
};

struct GossipInput {
  ByteReader reader;
  bool widens;
  std::size_t fragments;

  void plain(MutableBytes part) { std::ranges::copy(reader.take(part.size()), part.begin()); }
  void numbers(MutableBytes part) {
    if (!widens) return plain(part);
    ByteWriter doubles(part);
    for (std::size_t i = 0; i < part.size() / sizeof(double); ++i)
      doubles.put(static_cast<double>(reader.get<float>()));
  }
  /// A number that names no fragment stands for no exchange.
  void stage(LateResult& late) {
    using enum LateResult::Stage;
    const auto saved = reader.get<float>();
    const float number = std::abs(saved);
    if (!(number >= 1 && number < static_cast<float>(fragments + 1))) return late.enter(none, 0);
    const LateResult::Stage if_owed = saved == std::trunc(saved) ? owed : owed_by_newcomer;
    late.enter(saved > 0 ? arrived : if_owed, static_cast<std::size_t>(number) - 1);
  }
  void flags(CommonModel::State& model) {
    const auto sum = reader.get<float>();
    model.blends = sum >= 2;
    model.is_known = sum != 0 && sum != 2;
  }
};

}  // namespace

std::size_t gossip_floats(const GossipState& state, GossipParts parts) {
  GossipCounter counter;
  visit_gossip(state, parts, counter);
  return counter.bytes / sizeof(float);
}

void write_gossip(const GossipState& state, GossipParts parts, ByteWriter& writer) {
  const GossipOutput output{writer};
  visit_gossip(state, parts, output);
}

std::size_t GossipReader::bytes_of(const GossipState& state, GossipParts parts) const {
  GossipCounter counter{widens_};
  visit_gossip(state, parts, counter);
  return counter.bytes;
}

void GossipReader::read(const GossipState& into, GossipParts parts) const {
  GossipInput input{ByteReader(saved_.last(bytes_of(into, parts))), widens_, into.own.fragments.size()};
  visit_gossip(into, parts, input);
}

}  // namespace gossamer
