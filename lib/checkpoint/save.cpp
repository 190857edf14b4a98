#include "lib/checkpoint/save.hpp"

namespace gossamer {
namespace {

Tensor& after_exchange(Tensor& tensor) {
  if (!tensor.team().config.shrinks) tensor.wait_for_exchange();
  return tensor;
}

/// Adds an array with a float for each of the elements. `fill` writes it right into the output, if floats can lie
/// there.
void add_filled(SavedState& state, std::string name, ElementRange elements,
                std::function<void(std::span<float>)> fill) {
  const auto write = [fill = std::move(fill)](MutableBytes out) {
    const std::size_t count = out.size() / sizeof(float);
    if (reinterpret_cast<std::uintptr_t>(out.data()) % alignof(float) == 0)
      return fill({reinterpret_cast<float*>(out.data()), count});
    std::vector<float> aligned(count);
    fill(aligned);
    std::ranges::copy(std::as_bytes(std::span(aligned)), out.begin());
  };
  state.arrays.push_back({std::move(name), sizeof(float), elements, elements.count * sizeof(float), nullptr, write});
}

void add_if_any(SavedState& state, std::string name, std::span<const float> residual, std::uint64_t first) {
  if (!residual.empty()) state.add(std::move(name), std::as_bytes(residual), sizeof(float), {first, residual.size()});
}

/// A carried residual may belong to any elements, and that of a sharded tensor belongs to several shards.
void add_residual(SavedState& state, Tensor& tensor, const StatePart& part) {
  if (part.state.carried.empty() && (!part.state.shards || part.residual.empty()))
    return add_if_any(state, "residual", part.residual, part.share.value_or(ElementRange()).offset);
  add_filled(state, "residual", {0, part.elements.count}, [&](std::span<float> out) { copy_residual(tensor, out); });
}

void add_residual(SavedState& state, std::string name, const GossipState::Fragment& fragment) {
  const std::uint64_t first = fragment.range.offset;
  if (fragment.before_owed != nullptr) return add_if_any(state, std::move(name), *fragment.before_owed, first);
  Plan& plan = *fragment.plan;
  if (plan.state().carried.empty())
    return add_if_any(state, std::move(name), plan.state().residual, first + compressed_elements(plan).offset);
  add_filled(state, std::move(name), fragment.range, [&](std::span<float> out) { plan.residual().copy_to(out); });
}

void add_codec_memory(SavedState& state, const StatePart& part) {
  const Plan& plan = part.summed.plan();
  state.layout = part.state.codec().name();
  state.placement = placement_of(plan);
  if (!part.state.shards)
    return state.add("codec", std::as_bytes(part.state.codec().state()), sizeof(float), compressed_elements(plan));
  const std::vector<std::span<float>> pieces = part.state.shards->floats();
  std::size_t size = 0;
  for (const std::span<float> each : pieces) size += each.size_bytes();
  const auto write = [pieces](MutableBytes out) {
    ByteWriter writer(out);
    for (const std::span<float> each : pieces) writer.put_bytes(std::as_bytes(each));
  };
  state.arrays.push_back({"codec", sizeof(float), compressed_elements(plan), size, nullptr, write});
}

/// Lets the arrays refer to copies, which follow each other in the snapshot.
void copy_arrays(std::span<SavedState::Array> arrays, Snapshot& into, std::size_t data_bytes) {
  std::size_t bytes = 0;
  for (const SavedState::Array& each : arrays) bytes += each.size;
  into.resize(data_bytes, bytes / sizeof(float));
  ByteWriter writer(into.floats());
  for (SavedState::Array& each : arrays) {
    const MutableBytes copy = writer.take(each.size);
    each.copy_to(copy);
    each.data = copy.data();
    each.write = nullptr;
  }
}

}  // namespace

std::uint64_t placement_of(const Plan& plan) noexcept {
  return plan.share() || plan.shards() != nullptr ? plan.placement() | 1 : 0;
}

ElementRange compressed_elements(const Plan& plan) noexcept {
  return plan.share().value_or(ElementRange{0, plan.shape().count()});
}

SavedState state_of_sums(Tensor& tensor) {
  const StatePart part(after_exchange(tensor));
  const Team& team = tensor.team();
  SavedState state;
  state.name = tensor.name();
  state.shape = tensor.shape();
  state.codec = tensor.plan().registered_codec();
  state.mixing = team.gossip.mixing;
  state.outer = part.mixed->outer();
  // What the other ranks have yet to hear of a loaded state is saved, too. Gossip's memory is always this rank's own.
  state.rank = part.mixed->gossip() != nullptr ? team.rank : part.state.residual_owner.value_or(team.rank);
  state.ranks = team.size;
  state.residual_ranks = part.state.residual_ranks;
  state.progress = {part.state.progress.calls, part.state.progress.dense, tensor.plan().progress().mixes,
                    part.mixed->plan().progress().rounds};
  state.measured = part.state.measured;
  if (tensor.mailbox() != nullptr) state.mailbox = tensor.mailbox()->state();
  add_residual(state, tensor, part);
  if (part.owns_codec && !part.state.resets_codec) add_codec_memory(state, part);
  return state;
}

void add_gossip(SavedState& state, Tensor& tensor, GossipParts parts) {
  const Tensor& mixed = *StatePart(after_exchange(tensor)).mixed;
  if (mixed.gossip() == nullptr) return;
  const GossipState gossip = mixed.gossip()->state();
  if (gossip.memory.empty()) return;
  const GossipChoice& choice = tensor.team().gossip;
  state.mixed = mixed.shape().count();
  state.graph = mixed.gossip()->graph();
  state.fragments = choice.fragments;
  state.is_late = choice.late > 0 ? 1 : 0;
  state.knows_model = gossip.model != nullptr && gossip.model->is_known ? 1 : 0;
  for (const Memory& each : gossip.memory) {
    if (parts == GossipParts::all || each.kind == Memory::Kind::common)
      state.add(each.name, each.bytes, each.width, each.elements);
  }
  for (std::size_t i = 0; parts == GossipParts::all && i < gossip.fragments.size(); ++i)
    add_residual(state, sentence("fragment.", i, ".residual"), gossip.fragments[i]);
  if (const LateResult* const late = gossip.late; late != nullptr && choice.late > 0) {
    state.late_stage = static_cast<int>(late->stage);
    state.late_fragment = late->fragment;
    const std::size_t width = size_of(CommonModel::precision_for(mixed.shape().dtype));
    state.add("late.correction", late->correction, width, late->elements);
  }
}

SavedState state_of(Tensor& tensor) {
  SavedState state = state_of_sums(tensor);
  add_gossip(state, tensor, GossipParts::all);
  return state;
}

SavedState snapshot_of(Tensor& tensor, Snapshot& into) {
  SavedState state = state_of_sums(tensor);
  copy_arrays(state.arrays, into, tensor.shape().bytes());
  return state;
}

void add_snapshot_of_gossip(SavedState& state, Tensor& tensor, Snapshot& into) {
  const std::size_t copied = state.arrays.size();
  add_gossip(state, tensor, GossipParts::all);
  copy_arrays(std::span(state.arrays).subspan(copied), into, 0);
}

}  // namespace gossamer
