#include "lib/checkpoint/load.hpp"

#include <algorithm>

#include "lib/checkpoint/parsed_spec.hpp"
#include "lib/checkpoint/save.hpp"
#include "lib/outer/fragments.hpp"
#include "lib/tensor/mixing_graph.hpp"

namespace gossamer {
namespace {

using Array = SavedState::Array;
using Kind = Memory::Kind;

bool is_of_fragment_residual(const Array& array) noexcept {
  return array.name.starts_with("fragment.") && array.name.ends_with(".residual");
}

Tensor& idle(Tensor& tensor) {
  tensor.wait_for_exchange();
  return tensor;
}

/// Puts one state into one tensor.
class StateLoader {
 public:
  /// Throws `corrupt` if an array lies beyond its tensor.
  StateLoader(Tensor& tensor, const SavedState& saved);

  void load();
  void restore(const CommonModel::State* common);

 private:
  /// Returns TensorState::residual_ranks for this team.
  [[nodiscard]] int residual_ranks() const noexcept {
    const int ranks = saved_.residual_ranks != 0 ? saved_.residual_ranks : saved_.ranks;
    return ranks == team_.size ? 0 : ranks;
  }
  [[nodiscard]] bool owes_something() const noexcept {
    return residual_ != nullptr &&
           std::ranges::any_of(residual_->bytes(), [](std::byte b) { return b != std::byte{}; });
  }
  void take_outer();
  void take_mailbox();
  void take_progress();
  void take_codec_memory(bool is_own);
  void take_residual(bool adds);

  [[nodiscard]] bool has_same_neighbours() const;
  [[nodiscard]] const Array* array_for(const Memory& memory, bool has_neighbours) const;
  void take_graph();
  void expect_fitting_gossip();
  [[nodiscard]] GossipState gossip_for_arrays(bool has_neighbours) const;
  void take_gossip();
  void take_memory(const GossipState& into, FunctionRef<const Array*(const Memory&)> source);
  void take_residuals_of_fragments(int ranks, bool adds) const;

  Tensor& tensor_;
  const SavedState& saved_;
  const Team& team_;
  StatePart part_;
  Tensor& mixed_;
  const Array* residual_;  // It may be null.
  bool has_same_codec_;
};

StateLoader::StateLoader(Tensor& tensor, const SavedState& saved)
    : tensor_(idle(tensor)),
      saved_(saved),
      team_(tensor.team()),
      part_(tensor),
      mixed_(*part_.mixed),
      residual_(saved.find("residual")),
      has_same_codec_(is_same_codec(saved.codec, tensor.plan().registered_codec())) {
  for (const Array& each : saved.arrays) {
    const bool is_residual = &each == residual_ || is_of_fragment_residual(each);
    const std::uint64_t count = &each == residual_ ? part_.elements.count : saved.mixed;
    if ((each.name != "codec" && each.elements.end() > count) ||
        (is_residual && (each.width != sizeof(float) || each.size / each.width != each.elements.count))) {
      fail(Status::corrupt, "the array '", each.name, "' in the saved state of '", tensor.name(), "' has ", each.size,
           " bytes for ", each.elements.count, " elements from number ", each.elements.offset, " on");
    }
  }
}

void StateLoader::load() {
  LoadedStates& loaded = tensor_.loaded_states();
  const std::uint64_t calls = tensor_.plan().totals().calls;
  const LoadedStates::Saver saver{saved_.rank, saved_.ranks, saved_.id, saved_.progress};
  const LoadedStates::Use use = loaded.use_of(saver, tensor_.name(), calls);
  const bool adds = use == LoadedStates::Use::residual_too;
  if (!saved_.outer.empty()) static_cast<void>(outer_rule(saved_.outer, team_.size));  // It may throw.
  if (saved_.has_gossip()) expect_fitting_gossip();
  if (!adds) {
    take_mailbox();  // This comes first, since it may throw.
    take_outer();
    take_progress();
    take_codec_memory(saved_.rank == team_.rank);
    take_gossip();
    part_.forget_residual();
  }
  if (use != LoadedStates::Use::without_residual) {
    take_residual(adds);
    const int owner = loaded.residual_owner_of(saved_.rank);
    if (owes_something()) part_.state.residual_ranks = residual_ranks();
    if (owes_something() && owner != team_.rank) part_.state.residual_owner = owner;
    if (owner == team_.rank) take_residuals_of_fragments(residual_ranks(), adds);
  }
  loaded.add(saver, use, calls);
}

void StateLoader::restore(const CommonModel::State* common) {
  if (tensor_.mailbox() != nullptr) tensor_.mailbox()->restore({});
  take_progress();
  take_codec_memory(true);
  const bool has_all_elements = residual_ != nullptr && residual_->elements.count == part_.elements.count;
  has_all_elements ? part_.forget_carried() : part_.forget_residual();
  take_residual(false);
  // After a loss of members the others' residuals stand in for the lost residuals.
  const bool keeps_unit = (saved_.residual_ranks == 0 && saved_.ranks >= team_.size) || !owes_something();
  if (!keeps_unit && residual_ranks() != 0) part_.state.residual_ranks = residual_ranks();
  tensor_.set_flush(false);
  take_outer();
  mixed_.forget_gossip();
  if (common == nullptr && !saved_.has_gossip()) return;
  mixed_.prepare_gossip();
  if (common != nullptr) {
    *mixed_.gossip()->state().model = *common;
  } else if (mixed_.gossip() != nullptr && saved_.mixed == mixed_.shape().count()) {
    // The memory of fragments fits every team, and that of a gossip method does not.
    take_memory(mixed_.gossip()->state(),
                [&](const Memory& each) { return array_for(each, mixed_.mixer() == nullptr); });
    take_residuals_of_fragments(0, false);
  } else if (team_.rank == 0) {
    team_.log.warn("the outer steps of '", tensor_.name(), "' begin anew, without their momentum: under node=on and ",
                   "granularity=model, tensors travel apart on one host, and together otherwise. Leave node=on out");
  }
}

// ---- The memory of sums ---------------------------------------------------------------------------------------------

void StateLoader::take_mailbox() {
  Asynchronous::State mailbox = saved_.mailbox;
  if (saved_.ranks != team_.size) mailbox.weight = 1;  // All weights add up to the number of ranks.
  if (mailbox.pushes > 0 || mailbox.weight != 1) tensor_.prepare_mailbox();
  if (tensor_.mailbox() != nullptr) tensor_.mailbox()->restore(mailbox);
}

void StateLoader::take_progress() {
  const Progress& progress = saved_.progress;
  tensor_.expect_round(progress.rounds);
  tensor_.plan().progress().mixes = progress.mixes;
  mixed_.plan().progress().rounds = progress.rounds;
  part_.state.progress.calls = progress.calls;
  part_.state.progress.dense = progress.dense;
  part_.state.measured = has_same_codec_ ? saved_.measured : Measured();
}

/// A momentum for each element holds under all options of its codec, and any other memory only under the same options.
/// All ranks that compress something together must have the same memory. So if this rank cannot take the saved memory,
/// it tells the others in the next all-reduce, and all reset theirs.
void StateLoader::take_codec_memory(bool is_own) {
  if (!part_.owns_codec) return;
  const Plan& plan = part_.summed.plan();
  const Array* const array = saved_.find("codec");
  bool fits = array != nullptr && saved_.layout == part_.state.codec().name() &&
              saved_.placement == placement_of(plan) && array->elements == compressed_elements(plan);
  if (part_.state.shards) {
    fits = fits && has_same_codec_ && is_own && part_.state.shards->load(array->bytes());
  } else {
    const MutableBytes memory = std::as_writable_bytes(part_.state.codec().state());
    fits = fits && array->size == memory.size() &&
           (has_same_codec_ || find_codec(Spec::parse(plan.codec_spec()).name).for_each_rank);
    if (fits) array->copy_to(memory);
  }
  if (!fits) part_.state.reset_codec();
  part_.state.resets_codec = !fits;
}

void StateLoader::take_residual(bool adds) {
  if (residual_ != nullptr) part_.place_residual(residual_->bytes(), residual_->elements.offset, adds);
}

// ---- The memory of gossip -------------------------------------------------------------------------------------------

/// A default is no choice of the user, and must not change a training half way.
void StateLoader::take_outer() {
  const bool is_default = team_.config.changed.contains("outer") && !team_.config.names("outer");
  const bool keeps = is_default && !saved_.outer.empty() && name_in(saved_.outer) != "none" &&
                     saved_.outer != team_.gossip.outer &&
                     parsed_outer(saved_.outer) != parsed_outer(team_.gossip.outer);
  mixed_.set_outer(keeps ? saved_.outer : team_.gossip.outer);
}

/// All ranks get the same answer.
bool StateLoader::has_same_neighbours() const {
  return name_in(saved_.mixing) == name_in(team_.gossip.mixing) && saved_.graph == mixed_.gossip()->graph();
}

/// Null if the memory begins anew.
const Array* StateLoader::array_for(const Memory& memory, bool has_neighbours) const {
  const Array* const array = saved_.find(memory.name);
  if (array == nullptr || array->size != memory.bytes.size() || array->elements != memory.elements) return nullptr;
  // Between neighbours each rank has a model and a momentum of its own, which must not become those of all ranks.
  const bool was_apart = !saved_.mixing.empty() && name_in(saved_.mixing) != "mean";
  if (memory.kind == Kind::common) return was_apart && !team_.gossip.between_neighbours ? nullptr : array;
  if (memory.kind == Kind::own || memory.kind == Kind::elements) return has_neighbours ? array : nullptr;
  const bool has_same_options =
      saved_.mixing == team_.gossip.mixing || parsed_mixing(saved_.mixing) == parsed_mixing(team_.gossip.mixing);
  return has_neighbours && has_same_codec_ && has_same_options ? array : nullptr;
}

/// Changes between the graph of the configuration and eager_graph_of(), if only the other is that of the state.
void StateLoader::take_graph() {
  if (mixed_.mixer() == nullptr || name_in(saved_.mixing) != name_in(team_.gossip.mixing) || has_same_neighbours())
    return;
  const std::shared_ptr<const Topology> present = mixed_.plan().kept_graph();
  const std::shared_ptr<const Topology> other = present ? nullptr : eager_graph_of(mixed_.plan());
  mixed_.plan().keep_graph(other);
  const bool fits = has_same_neighbours();
  mixed_.plan().keep_graph(present);
  if (!fits) return;
  mixed_.keep_graph(other);
  mixed_.prepare_gossip();
}

/// Leaves the tensor with gossip.
void StateLoader::expect_fitting_gossip() {
  mixed_.prepare_gossip();
  if (mixed_.gossip() == nullptr || saved_.mixed != mixed_.shape().count()) {
    fail(Status::mismatch, "the saved state of '", tensor_.name(), "' has outer steps of its own, or of a model of ",
         "other tensors: load it with the granularity= and the tensors with which it was saved");
  }
  take_graph();
  const GossipChoice& choice = team_.gossip;
  const bool has_same_turns = saved_.fragments == choice.fragments && (saved_.is_late != 0) == (choice.late > 0);
  if (!has_same_turns && name_in(saved_.mixing) == name_in(choice.mixing) &&
      (saved_.ranks == team_.size || saved_.late_stage != 0)) {
    fail(Status::mismatch, "the state of '", mixed_.name(), "' was saved under fragments=", saved_.fragments,
         saved_.is_late != 0 ? " with" : " without", " late=, and the configuration has fragments=", choice.fragments,
         " late=", choice.late, ": keep these two keys, or go on without the state");
  }
  const Array* const late = saved_.find("late.correction");
  const std::size_t width = size_of(CommonModel::precision_for(mixed_.shape().dtype));
  if (saved_.late_stage != 0 &&
      (saved_.late_stage < 0 || saved_.late_stage > static_cast<int>(LateResult::Stage::replaces) || late == nullptr ||
       late->size / width < late->elements.count)) {
    fail(Status::corrupt, "the saved state of '", mixed_.name(), "' lacks the result of its late exchange");
  }
  if (saved_.rank == team_.rank || !has_same_neighbours()) return;
  const auto is_own = [&](const Memory& each) { return each.kind == Kind::warm_start && array_for(each, true); };
  if (mixed_.mixer() == nullptr && std::ranges::none_of(mixed_.gossip()->state().memory, is_own)) return;
  fail(Status::mismatch, "the saved state of '", mixed_.name(), "' is that of rank ", saved_.rank, ", which has ",
       mixed_.mixer() != nullptr ? "other neighbours for gossip" : "other memory of the codec", ": load on rank ",
       team_.rank, " the state that it has saved itself");
}

/// Where hosts mix, the saved share may be another than this rank's.
GossipState StateLoader::gossip_for_arrays(bool has_neighbours) const {
  Gossip& gossip = *mixed_.gossip();
  GossipState state = gossip.state();
  for (const Memory& each : state.memory) {
    const Array* const array = each.kind == Kind::elements && has_neighbours ? saved_.find(each.name) : nullptr;
    if (array == nullptr) continue;
    gossip.hold(array->elements);
    return gossip.state();
  }
  return state;
}

/// The gossip stays if the state has all of its memory. It then numbers its calls as the other ranks' gossip does.
void StateLoader::take_gossip() {
  if (!saved_.has_gossip()) return mixed_.forget_gossip();
  mixed_.prepare_gossip();
  const bool has_neighbours = has_same_neighbours();
  if (!has_neighbours && mixed_.mixer() != nullptr && team_.rank == 0)
    team_.log.info("the ranks have other neighbours or another method, so the gossip of '", mixed_.name(),
                   "' begins anew");
  const auto source = [&](const Memory& each) { return array_for(each, has_neighbours); };
  if (!std::ranges::all_of(gossip_for_arrays(has_neighbours).memory, source)) {
    mixed_.forget_gossip();
    mixed_.prepare_gossip();
  }
  mixed_.gossip()->forget_late_exchange();
  take_memory(gossip_for_arrays(has_neighbours), source);
}

/// Leaves fragments without residuals.
void StateLoader::take_memory(const GossipState& into, FunctionRef<const Array*(const Memory&)> source) {
  for (const Memory& each : into.memory) {
    const Array* const array = source(each);
    if (array != nullptr) array->copy_to(each.bytes);
    if (each.name == "model") into.model->is_known = array != nullptr && saved_.knows_model != 0;
  }
  for (const GossipState::Fragment& fragment : into.fragments) {
    TensorState& state = fragment.plan->state();
    std::ranges::fill(state.residual, 0.0F);
    state.carried.clear();
    state.residual_ranks = 0;
  }
  Fragments* const fragments = mixed_.gossip()->fragments();
  if (fragments == nullptr) return;
  LateResult late;
  if (const Array* const array = saved_.find("late.correction")) {
    late = {static_cast<LateResult::Stage>(saved_.late_stage), saved_.late_fragment, array->elements,
            std::vector<std::byte>(array->size)};
    array->copy_to(late.correction);
  }
  fragments->resume(std::move(late));
}

/// The fragments may be cut otherwise than they were, and so may their shares. `ranks`: see residual_ranks().
void StateLoader::take_residuals_of_fragments(int ranks, bool adds) const {
  if (mixed_.gossip() == nullptr) return;
  for (const GossipState::Fragment& fragment : mixed_.gossip()->state().fragments) {
    for (const Array& each : saved_.arrays) {
      const ElementRange part = fragment.range.within(each.elements);
      if (part.count == 0 || !is_of_fragment_residual(each)) continue;
      const std::size_t first = (part.offset - each.elements.offset) * sizeof(float);
      const Bytes floats = each.bytes().subspan(first, part.count * sizeof(float));
      fragment.plan->residual().place(floats, part.offset - fragment.range.offset, adds);
      fragment.plan->state().residual_ranks = ranks;
    }
  }
}

/// The codec that codec=auto chose for the run that saved, if the tensor is to take that in place of its own.
std::optional<std::string_view> other_choice(Tensor& tensor, const SavedState& state) {
  const Team& team = tensor.team();
  const bool is_alone = !team.sums_by_nccl() && team.config.granularity == Granularity::tensor;
  if (!team.codec_costs || !is_alone || tensor.plan().totals().calls > 0) return std::nullopt;
  for (const Candidate& each : kCandidates) {
    if (each.codec != tensor.plan().registered_codec() && is_same_codec(each.codec, state.codec)) return each.codec;
  }
  return std::nullopt;
}

}  // namespace

std::unique_ptr<Tensor> load_state(Tensor& tensor, const SavedState& state, bool is_chosen) {
  const std::optional<std::string_view> codec = is_chosen ? other_choice(tensor, state) : std::nullopt;
  if (!codec) {
    StateLoader(tensor, state).load();
    return nullptr;
  }
  // Each all-reduce compares `layout`, and so finds a rank that has not loaded its state.
  PlanSpec spec{.name = tensor.name(),
                .shape = tensor.shape(),
                .codec = make_codec(*codec, tensor.shape()),
                .board = tensor.plan().board(),
                .layout = static_cast<std::uint32_t>(fnv1a(codec->data(), codec->size())),
                .matrices = tensor.plan().matrices()};
  if (const Shards* const shards = tensor.plan().shards()) spec.shards = *shards;
  auto anew = std::make_unique<Tensor>(tensor.team(), std::move(spec), tensor.role());
  StateLoader(*anew, state).load();
  anew->plan().call().urgency = tensor.plan().call().urgency;
  return anew;
}

void restore_state(Tensor& tensor, const SavedState& state, const CommonModel::State* common) {
  StateLoader(tensor, state).restore(common);
}

void reset_state(Tensor& tensor) {
  const StatePart part(idle(tensor));
  part.forget_residual();
  tensor.loaded_states().forget();
  tensor.expect_round(0);
  part.state.progress.calls = part.state.progress.dense = 0;
  tensor.plan().progress().mixes = part.state.progress.rounds = 0;
  if (part.owns_codec) {
    part.state.reset_codec();
    part.state.measured = {};
  }
  if (tensor.mailbox() != nullptr) tensor.mailbox()->restore({});
  part.mixed->set_outer(tensor.team().gossip.outer);
  part.mixed->forget_gossip();
  part.mixed->keep_graph(nullptr);
}

}  // namespace gossamer
