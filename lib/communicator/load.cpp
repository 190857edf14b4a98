// How a tensor takes a saved state: before its first call it is made anew, if need be, to go on as it was saved.
#include <algorithm>

#include "lib/communicator/communicator.hpp"
#include "lib/tensor/gossip.hpp"

namespace gossamer {

/// How a tensor is made.
struct Communicator::Making {
  std::string codec;           ///< its spec
  bool between_ranks = false;  ///< each rank compresses and mixes what it has itself, though ranks share memory
};

void Communicator::load(TensorSlot& slot, Bytes bytes) {
  expect_idle(slot);
  const SavedState state(bytes, slot.tensor->name());
  const bool alone = summed_by() == SummedBy::messages && config_.granularity == Granularity::tensor;
  if (alone && slot.tensor->totals().calls == 0) {
    if (const std::optional<Making> making = making_for(slot, state)) return load_anew(slot, *making, state);
  }
  slot.tensor->load(state);
}

std::vector<TensorSlot*> Communicator::registered() const {
  const std::lock_guard lock(mutex_);
  std::vector<TensorSlot*> slots;
  for (const auto& slot : tensors_) {
    if (!slot->destroyed && slot->unregistered == nullptr) slots.push_back(slot.get());
  }
  return slots;
}

void Communicator::take_over(Communicator& old, FunctionRef<SavedState(const TensorSlot&)> state_of) {
  const std::vector<TensorSlot*> slots = old.registered();
  std::vector<Registration> wanted;
  for (const TensorSlot* slot : slots) wanted.push_back({slot->tensor->name(), slot->tensor->shape(), slot->codec});
  Call call(*engine_, "");
  call.begin("registration of tensors", Tag::of_call(Tensor::id_of(""), 63));
  // A rank may have destroyed a tensor earlier than the others. Calls compare tensors; shared memory does not.
  const std::vector<TensorSlot*> made = register_tensors(call, std::move(wanted), host_ == nullptr);
  for (std::size_t i = 0; i < slots.size(); ++i) {
    made[i]->tensor->take_over(state_of(*slots[i]));
    made[i]->tensor->succeed(*slots[i]->tensor);
  }
  // The program's handles stay what they are: the new tensors go into the old slots, and these change places.
  for (std::size_t i = 0; i < slots.size(); ++i) {
    old.stream_calls_.forget(*slots[i]);
    std::swap(slots[i]->tensor, made[i]->tensor);
    std::swap(slots[i]->comm, made[i]->comm);
    const auto place_of = [](Communicator& owner, const TensorSlot* slot) {
      return std::ranges::find(owner.tensors_, slot, &std::unique_ptr<TensorSlot>::get);
    };
    std::iter_swap(place_of(old, slots[i]), place_of(*this, made[i]));
  }
  past_.add(old.past_);
}

/// Nothing if the tensor takes the state as it is, or not at all.
std::optional<Communicator::Making> Communicator::making_for(const TensorSlot& slot, const SavedState& state) const {
  Tensor& tensor = *slot.tensor;
  std::vector<std::string> codecs = {tensor.codec_spec()};
  if (!slot.chosen.empty() && !codec_costs_) codecs.push_back(config_.codec);
  if (!slot.chosen.empty() && codec_costs_) {
    for (const Candidate& each : kCandidates) codecs.emplace_back(each.codec);
  }
  for (const std::string& codec : codecs) {
    CodecChoice choice;
    try {
      choice = make_codec(codec, tensor.shape());
    } catch (const Error& error) {
      if (error.status() != Status::argument) throw;
      continue;  // the codec does not take the shape
    }
    const std::optional<SavedState::Origin> from =
        state.origin_for({.name = tensor.name(), .shape = tensor.shape(), .codec = codec});
    if (!from) continue;
    Making making{codec, went_between_ranks(tensor, state, *from)};
    const bool had_feedback = from->feedback == SavedState::Feedback::on;
    if (from->feedback != SavedState::Feedback::exact && had_feedback != choice.error_feedback &&
        codec.find("ef=") == std::string::npos) {
      making.codec += sentence(codec.find(':') == std::string::npos ? ":" : ",", "ef=", had_feedback ? "on" : "off");
    }
    if (making.codec == tensor.codec_spec() && !making.between_ranks) return std::nullopt;
    return making;
  }
  return std::nullopt;
}

/// Whether the state was saved where each rank compressed, or mixed, what it had itself, and this tensor would now do
/// so with the sums or means of hosts, though the ranks are where they were, as far as the state says. Under node=on
/// hosts sum in any case.
bool Communicator::went_between_ranks(Tensor& tensor, const SavedState& state, const SavedState::Origin& from) const {
  if (!host_ || config_.node == Node::on || from.grouped != 0) return false;
  if (from.ranks > 0 && from.placement != tensor.placement()) return false;
  const bool sums = tensor.saved().share.has_value();
  const bool mixes = host_mixing_ && state.header().gossip == Gossip::fingerprint_of(tensor.world());
  return sums || mixes;
}

/// Loads the state into a tensor that then replaces the slot's. If that fails, nothing has changed.
void Communicator::load_anew(TensorSlot& slot, const Making& making, const SavedState& state) {
  const Tensor& old = *slot.tensor;
  // The hash is compared in each all-reduce: a rank that has not loaded its state has another one.
  const std::uint64_t hash = fnv1a(making.codec.data(), making.codec.size(), making.between_ranks ? 1 : 0);
  CodecChoice choice = make_codec(making.codec, old.shape());
  const std::lock_guard lock(mutex_);
  const TensorIdentity identity{old.name(), generations_[Tensor::id_of(old.name())] - 1,
                                static_cast<std::uint32_t>(hash)};
  std::unique_ptr<Tensor> tensor;
  if (making.between_ranks) {
    World world = this->world();
    world.board = old.world().board;
    world.host_mixing = nullptr;
    tensor = std::make_unique<Tensor>(world, identity, old.shape(), std::move(choice));
  } else {
    tensor = make_tensor(identity, old.shape(), std::move(choice), old.world().board);
  }
  tensor->load(state);
  tensor->set_urgency(old.urgency());
  if (making.between_ranks)
    log_.info("'", old.name(), "' goes on between ranks, as its state was saved; node=on lets hosts sum first");
  slot.tensor = std::move(tensor);
  slot.memory_bytes = slot.tensor->memory_bytes();
  if (!slot.chosen.empty()) slot.chosen = "by the run that saved its state";
}

}  // namespace gossamer
