#include "lib/tensor/checkpoint.hpp"

#include <algorithm>

#include "lib/outer/fragments.hpp"
#include "lib/state/other_owner.hpp"

namespace gossamer {
namespace {

using Feedback = SavedState::Feedback;

std::size_t floats_in(const std::vector<std::span<float>>& spans) noexcept {
  std::size_t floats = 0;
  for (const std::span<float> each : spans) floats += each.size();
  return floats;
}

void write_floats(const std::vector<std::span<float>>& spans, ByteWriter& writer) {
  for (const std::span<float> each : spans) writer.put_bytes(std::as_bytes(each));
}

void copy_floats(Bytes from, std::span<float> to) noexcept {
  if (!to.empty()) std::memcpy(to.data(), from.data(), to.size_bytes());
}

std::uint64_t hash_of(std::string_view text) noexcept {
  return fnv1a(text.data(), text.size());
}

Feedback feedback_of(const TensorState& state) noexcept {
  if (is_uncompressed(state.codec())) return Feedback::exact;
  return state.error_feedback ? Feedback::on : Feedback::off;
}

bool owes_something(const SavedState& saved) noexcept {
  return std::ranges::any_of(saved.residual(), [](std::byte each) { return each != std::byte{0}; });
}

/// Returns TensorState::residual_ranks for a team of `ranks` that takes the saved residual.
int residual_ranks(const SavedState::Origin& from, int ranks) noexcept {
  const int saved = from.residual_ranks != 0 ? static_cast<int>(from.residual_ranks) : from.ranks;
  return saved == ranks ? 0 : std::max(saved, 0);
}

/// Hash of the outer optimiser and the fragments; 0 without both.
std::uint64_t outer_of(const GossipChoice& choice, std::string_view outer) noexcept {
  if (choice.in_fragments()) return hash_of(outer) + 2 * choice.fragments + (choice.late > 0 ? 1 : 0);
  return outer.empty() || outer == "none" ? 0 : hash_of(outer);
}

std::uint64_t outer_in_floats_of(const Tensor& tensor) noexcept {
  return outer_of(tensor.team().gossip, tensor.outer());
}

/// The outer optimiser with which a tensor goes on from a saved state.
std::string_view outer_after(const SavedState::Origin& from, const GossipChoice& choice) noexcept {
  for (const std::string_view outer : kDefaultOuters) {
    const std::uint64_t hash = outer_of(choice, outer);
    const bool is_other = choice.is_isotropic && (!choice.outer.starts_with(outer) || choice.outer == kUnblendedOuter);
    if (is_other && (from.outer == hash || from.outer == ~hash)) return outer;
  }
  return choice.outer;
}

/// The same for a load. Under outer=auto a state of the same ranks keeps its momentum.
std::string_view outer_after_load(const SavedState::Origin& from, const Team& team) noexcept {
  const std::uint64_t hash = hash_of(kDefaultOuters.front());
  const bool may_keep = team.gossip.chooses_outer && team.gossip.late == 0 && from.ranks == team.size;
  return may_keep && (from.outer == hash || from.outer == ~hash) ? kDefaultOuters.front()
                                                                 : outer_after(from, team.gossip);
}

/// Like outer_in_floats_of(), and also whether their memory holds doubles. Earlier versions kept floats for tensors of
/// every type, and for a model's vector also without an outer optimiser.
std::uint64_t outer_of(const Tensor& tensor) noexcept {
  const std::uint64_t hash = outer_in_floats_of(tensor);
  return (hash != 0 || tensor.role().is_vector) && tensor.shape().dtype == DType::float64 ? ~hash : hash;
}

GossipReader gossip_reader(const SavedState& saved, const SavedState::Origin& from, const Tensor& tensor) noexcept {
  const bool has_doubles = outer_of(tensor) != outer_in_floats_of(tensor);
  return {saved.gossip(), has_doubles && from.outer != outer_of(tensor)};
}

/// Takes the span out of `state` that the method has got after `reader`'s bytes were saved. Mostly returns no floats.
std::span<float> take_added_span(GossipState& state, const Mixer* mixer, const GossipReader& reader) {
  if (mixer == nullptr || !mixer->has_added_span() || reader.has_exactly(state, GossipParts::all)) return {};
  const std::span<float> added = state.own.method.front();
  state.own.method.erase(state.own.method.begin());
  return added;
}

/// All ranks get the same answer. A state of an earlier version does not say where the ranks were. But that version has
/// not ordered them by NUMA nodes, and had no chords.
bool have_ranks_moved(const SavedState& saved, const Gossip& gossip, const Plan& plan) noexcept {
  const std::uint32_t then = saved.header().positions;
  if (then != 0) return then != gossip.positions();
  return plan.team().topology->is_reordered_by_numa() || mixing_graph_of(plan).topology.has_chords();
}

/// Where hosts mix, the fingerprint of a state has always had the neighbours.
void warn_of_unknown_neighbours(const SavedState& saved, const Gossip& gossip, const Plan& plan) {
  if (saved.header().positions != 0 || !gossip.depends_on_positions() || plan.host_mixing() != nullptr) return;
  plan.team().warn_once(sentence("the loaded state of mixing=", plan.team().gossip.mixing,
                                 " is of an earlier version, ",
                                 "and does not name its neighbours. If other ranks share a host now than then, the ",
                                 "models may never meet: load the model without that state"));
}

Tensor& after_exchange(Tensor& tensor) {
  if (!tensor.team().config.shrinks) tensor.wait_for_exchange();
  return tensor;
}

}  // namespace

Checkpoint::Checkpoint(Tensor& tensor)
    : tensor_(after_exchange(tensor)),
      team_(tensor.team()),
      part_(tensor),
      mixed_(part_.owns_codec ? part_.summed : tensor) {}

/// A carried residual may belong to any elements, and that of a sharded tensor belongs to several shards.
bool Checkpoint::saves_all_elements() const noexcept {
  return !part_.state.carried.empty() || (part_.state.shards && !part_.residual.empty());
}

std::vector<std::span<float>> Checkpoint::codec_memory() const {
  if (part_.state.shards) return part_.state.shards->floats();
  return {part_.owns_codec ? part_.state.codec().state() : std::span<float>()};
}

GossipState Checkpoint::gossip_state() const {
  return mixed_.gossip() != nullptr ? mixed_.gossip()->state() : GossipState();
}

// ---- Saving ---------------------------------------------------------------------------------------------------------

std::size_t Checkpoint::residual_floats() const noexcept {
  return saves_all_elements() ? part_.elements.count : part_.residual.size();
}

std::size_t Checkpoint::bytes() const {
  return SavedState::bytes_for(residual_floats() + floats_in(codec_memory()) +
                               gossip_floats(gossip_state(), GossipParts::all));
}

/// A residual in several parts is put together right in the output, unless floats cannot lie there.
void Checkpoint::write_residual(ByteWriter& writer) const {
  if (!saves_all_elements()) return writer.put_bytes(std::as_bytes(part_.residual));
  const std::size_t count = part_.elements.count;
  std::byte* const out = writer.take(count * sizeof(float)).data();
  if (reinterpret_cast<std::uintptr_t>(out) % alignof(float) == 0)
    return copy_residual(tensor_, {reinterpret_cast<float*>(out), count});
  std::vector<float> aligned(count);
  copy_residual(tensor_, aligned);
  std::ranges::copy(std::as_bytes(std::span(aligned)), out);
}

SavedState::Header Checkpoint::header() const {
  const TensorState& state = part_.state;
  Plan& plan = tensor_.plan();
  const Gossip* const gossip = mixed_.gossip();
  return {
      .owner = SavedState::fingerprint({.name = plan.name(), .shape = plan.shape(), .codec = plan.registered_codec()}),
      .calls = state.progress.calls,
      .measured = state.measured,
      .dense = state.progress.dense,
      .mixes = plan.progress().mixes,
      .rounds = mixed_.plan().progress().rounds,
      .mailbox = tensor_.mailbox() != nullptr ? tensor_.mailbox()->state() : Asynchronous::State(),
      .residual_count = residual_floats(),
      .codec_count = floats_in(codec_memory()),
      .gossip_count = gossip_floats(gossip_state(), GossipParts::all),
      .gossip = gossip != nullptr ? gossip->state_fingerprint() : 0,
      .positions = gossip != nullptr ? gossip->positions() : 0};
}

SavedState::Origin Checkpoint::origin() const {
  const TensorState& state = part_.state;
  const Gossip* const gossip = mixed_.gossip();
  // What the other ranks have yet to hear of a loaded state is saved, too. Gossip's memory is always this rank's own.
  return {.rank = gossip != nullptr ? team_.rank : state.residual_owner.value_or(team_.rank),
          .ranks = team_.size,
          .placement = tensor_.plan().placement(),
          .share = part_.share.value_or(ElementRange{0, part_.elements.count}),
          .layout = state.resets_codec ? 0 : hash_of(state.codec().name()),
          .grouped = part_.share ? 1U : 0U,
          .residual_ranks = static_cast<std::uint32_t>(state.residual_ranks) & INT32_MAX,
          .feedback = feedback_of(state),
          .outer = gossip != nullptr ? outer_of(mixed_) : 0};
}

void Checkpoint::save(MutableBytes out) const {
  SavedState::write(out, header(), origin(), [this](ByteWriter& writer) {
    write_residual(writer);
    write_floats(codec_memory(), writer);
    write_gossip(gossip_state(), GossipParts::all, writer);
  });
}

SavedState Checkpoint::snapshot(Snapshot& into) const {
  SavedState::Header taken = header();
  taken.gossip_count = 0;
  into.resize(tensor_.shape().bytes(), taken.residual_count + taken.codec_count);
  ByteWriter writer(into.floats());
  write_residual(writer);
  write_floats(codec_memory(), writer);
  return {taken, origin(), into};
}

void Checkpoint::add_gossip(SavedState& state, Snapshot& into) const {
  const GossipState gossip = gossip_state();
  into.resize(0, gossip_floats(gossip, GossipParts::all));
  ByteWriter writer(into.floats());
  write_gossip(gossip, GossipParts::all, writer);
  state.set_gossip(into.floats());
}

SavedState Checkpoint::snapshot_for_others(Snapshot& into) const {
  const GossipState gossip = gossip_state();
  SavedState::Header taken = header();
  taken.residual_count = 0;
  taken.gossip_count = gossip_floats(gossip, GossipParts::common);
  into.resize(0, taken.codec_count + taken.gossip_count);
  ByteWriter writer(into.floats());
  write_floats(codec_memory(), writer);
  write_gossip(gossip, GossipParts::common, writer);
  return {taken, origin(), into};
}

// ---- Loading --------------------------------------------------------------------------------------------------------

void Checkpoint::load(const SavedState& saved) {
  tensor_.wait_for_exchange();
  const Origin from = origin_of(saved);
  const std::uint64_t calls = tensor_.plan().totals().calls;
  const LoadedStates::Use use = tensor_.loaded_states().use_of(saved, from, tensor_.name(), calls);
  if (use != LoadedStates::Use::residual_too) {
    GossipFit fit = GossipFit::none;
    const auto prepare = [&] { fit = prepare_gossip_for(saved, from); };
    mixed_.set_outer(outer_after_load(from, team_), prepare);
    take_mailbox(saved, from);  // This comes first, since it may throw.
    take_progress(saved);
    take_codec_memory(saved, from);
    take_gossip(saved, from, fit);
    part_.forget_residual();
  }
  if (use != LoadedStates::Use::without_residual) take_residual(saved, from, use == LoadedStates::Use::residual_too);
  if (use != LoadedStates::Use::without_residual && owes_something(saved)) {
    part_.state.residual_ranks = residual_ranks(from, team_.size);
  }
  tensor_.loaded_states().add(saved, from, use, calls);
}

void Checkpoint::restore(const SavedState& saved, const CommonModel::State* common) {
  tensor_.wait_for_exchange();
  Origin from = origin_of(saved);
  // After a loss of members the others' residuals stand in for the lost residuals.
  const bool keeps_unit = (from.residual_ranks == 0 && from.ranks >= team_.size) || !owes_something(saved);
  const int ranks_of_residual = keeps_unit ? 0 : residual_ranks(from, team_.size);
  from.rank = team_.rank;
  from.ranks = team_.size;
  if (tensor_.mailbox() != nullptr) tensor_.mailbox()->restore({});
  take_progress(saved);
  take_codec_memory(saved, from);
  const bool has_all_elements = saved.header().residual_count == part_.elements.count;
  has_all_elements ? part_.forget_carried() : part_.forget_residual();
  take_residual(saved, from, false);
  if (ranks_of_residual != 0) part_.state.residual_ranks = ranks_of_residual;
  tensor_.set_flush(false);
  mixed_.set_outer(outer_after(from, team_.gossip));
  mixed_.forget_gossip();
  if (common == nullptr && saved.header().gossip_count == 0) return;
  mixed_.prepare_gossip();
  if (common == nullptr) return restore_gossip(saved, from);
  *gossip_state().common.model = *common;
}

/// A member has saved all parts, and a newcomer has got the common parts. The own parts of fragments fit every team,
/// and those of a gossip method do not.
void Checkpoint::restore_gossip(const SavedState& saved, const Origin& from) const {
  const GossipState state = gossip_state();
  const GossipReader reader = gossip_reader(saved, from, mixed_);
  const bool has_method = mixed_.mixer() != nullptr;
  if (!has_method && reader.has_exactly(state, GossipParts::all)) return reader.read(state, GossipParts::all);
  if (has_method ? reader.has_at_least(state, GossipParts::common) : reader.has_exactly(state, GossipParts::common))
    return reader.read(state, GossipParts::common);
  if (team_.rank != 0) return;
  team_.log.warn("the outer steps of '", tensor_.name(), "' begin anew, without their momentum: under node=on and ",
                 "granularity=model, tensors travel apart on one host, and together otherwise. Leave node=on out");
}

void Checkpoint::reset() {
  tensor_.wait_for_exchange();
  part_.forget_residual();
  tensor_.loaded_states().forget();
  tensor_.expect_round(0);
  part_.state.progress.calls = part_.state.progress.dense = 0;
  tensor_.plan().progress().mixes = part_.state.progress.rounds = 0;
  if (part_.owns_codec) {
    part_.state.reset_codec();
    part_.state.measured = {};
  }
  if (tensor_.mailbox() != nullptr) tensor_.mailbox()->restore({});
  mixed_.set_outer(team_.gossip.outer);
  mixed_.forget_gossip();
}

/// Throws `mismatch` if the state is not this tensor's.
SavedState::Origin Checkpoint::origin_of(const SavedState& saved) const {
  const Plan& plan = tensor_.plan();
  const std::size_t count = part_.elements.count;
  StateOwner owner{.name = plan.name(), .shape = plan.shape(), .codec = plan.registered_codec()};
  if (&part_.summed != &tensor_) {
    owner.vector = &part_.summed.shape();
    owner.first = part_.elements.offset;
  }
  std::optional<Origin> from = saved.origin_for(owner);
  if (!from && plan.registered_codec() != plan.codec_spec()) {
    owner.codec = plan.codec_spec();
    from = saved.origin_for(owner);
  }
  if (!from) {
    owner.codec = plan.registered_codec();
    fail(Status::mismatch, why_of_other_owner(saved, owner));
  }
  const std::uint64_t residuals = saved.header().residual_count;
  if (from->share.offset > count || from->share.count > count - from->share.offset ||
      (residuals > 0 && residuals != from->share.count && residuals != count)) {
    fail(Status::corrupt, "the saved state of '", plan.name(), "' has a residual of ", residuals, " elements");
  }
  const Feedback now = feedback_of(part_.state);
  if (from->feedback != now && from->feedback != Feedback::exact && now != Feedback::exact) {
    const bool was_on = from->feedback == Feedback::on;
    fail(Status::mismatch, "the state of '", plan.name(), "' was saved ", was_on ? "with" : "without",
         " error feedback: register the tensor with ef=", was_on ? "on" : "off", ", not with ", plan.codec_spec());
  }
  return *from;
}

void Checkpoint::take_mailbox(const SavedState& saved, const Origin& from) {
  Asynchronous::State mailbox = saved.header().mailbox;
  if (from.ranks > 0 && from.ranks != team_.size) mailbox.weight = 1;  // All weights add up to the number of ranks.
  if (mailbox.pushes > 0 || mailbox.weight != 1) tensor_.prepare_mailbox();
  if (tensor_.mailbox() != nullptr) tensor_.mailbox()->restore(mailbox);
}

void Checkpoint::take_progress(const SavedState& saved) {
  const SavedState::Header& header = saved.header();
  tensor_.expect_round(header.rounds);
  tensor_.plan().progress().mixes = header.mixes;
  mixed_.plan().progress().rounds = header.rounds;
  part_.state.progress.calls = header.calls;
  part_.state.progress.dense = header.dense;
  part_.state.measured = header.measured;
}

/// All ranks that compress something together must have the same memory. So if this rank cannot take the saved memory,
/// it tells the others in the next all-reduce, and all reset theirs.
void Checkpoint::take_codec_memory(const SavedState& saved, const Origin& from) const {
  if (!part_.owns_codec) return;
  const bool same_place = from.ranks == 0 || from.placement == tensor_.plan().placement();
  const bool same_share =
      part_.share ? from.grouped != 0 && same_place && from.share == *part_.share : from.grouped == 0;
  bool fits = same_share && from.layout == hash_of(part_.state.codec().name());
  if (part_.state.shards) {
    fits = fits && same_place && from.rank == team_.rank && part_.state.shards->load(saved.codec());
  } else {
    const std::span<float> memory = part_.state.codec().state();
    fits = fits && saved.codec().size() == memory.size_bytes();
    if (fits) copy_floats(saved.codec(), memory);
  }
  if (!fits) part_.state.reset_codec();
  part_.state.resets_codec = !fits;
}

void Checkpoint::take_residual(const SavedState& saved, const Origin& from, bool adds) const {
  const Bytes floats = saved.residual();
  const std::uint64_t count = floats.size() / sizeof(float);
  part_.place_residual(floats, count == from.share.count ? from.share.offset : 0, adds);
  const int owner = tensor_.loaded_states().residual_owner_of(from);
  if (owner != team_.rank && owes_something(saved)) part_.state.residual_owner = owner;
}

/// The tensor must have its gossip. Throws `mismatch` if the state is of this team, and does not fit.
Checkpoint::GossipFit Checkpoint::fit_of_gossip(const SavedState& saved, const Origin& from) const {
  Gossip& gossip = *mixed_.gossip();
  GossipState state = gossip.state();
  const GossipReader reader = gossip_reader(saved, from, mixed_);
  take_added_span(state, gossip.mixer(), reader);
  const bool is_of_other_rank = from.ranks != 0 && from.rank != team_.rank && gossip.has_own_state();
  const bool have_moved = have_ranks_moved(saved, gossip, mixed_.plan());
  if (saved.header().gossip == gossip.state_fingerprint() && reader.has_exactly(state, GossipParts::all)) {
    if (is_of_other_rank && state.own.has_only_residuals()) return GossipFit::other_rank;
    if (is_of_other_rank) refuse_gossip(from, true);
    if (!have_moved || !gossip.depends_on_positions()) {
      warn_of_unknown_neighbours(saved, gossip, mixed_.plan());
      return GossipFit::own;
    }
    if (team_.rank == 0)
      team_.log.info("the ranks have other neighbours, so the gossip of '", mixed_.name(), "' begins anew");
  }
  if (from.ranks == team_.size && from.placement == mixed_.plan().placement() && !have_moved)
    refuse_gossip(from, is_of_other_rank);
  const bool has_same_outer = from.outer == outer_in_floats_of(mixed_) || from.outer == outer_of(mixed_);
  if (from.outer == 0 || !has_same_outer) return GossipFit::none;
  if (!reader.has_at_least(state, GossipParts::common)) {
    fail(Status::corrupt, "the saved state of '", mixed_.name(), "' lacks a part of the outer optimiser's memory");
  }
  return GossipFit::other_team;
}

void Checkpoint::refuse_gossip(const Origin& from, bool is_of_other_rank) const {
  if (is_of_other_rank) {
    fail(Status::mismatch, "the saved state of '", mixed_.name(), "' is that of rank ", from.rank, ", which has ",
         mixed_.mixer() != nullptr ? "other neighbours for gossip" : "other memory of the codec", ": load on rank ",
         team_.rank, " the state that it has saved itself");
  }
  const GossipChoice& choice = team_.gossip;
  fail(Status::mismatch, "the saved state of '", mixed_.name(),
       "' is of another gossip method, outer optimiser or graph than mixing=", choice.mixing, " outer=", mixed_.outer(),
       " on ", team_.topology->spec(), ", or of other fragments than fragments=", choice.fragments,
       " late=", choice.late);
}

/// Leaves the tensor with the gossip that takes the saved parts, or without gossip. For a state of this team the gossip
/// stays, since it numbers its calls as the other ranks' gossip does.
Checkpoint::GossipFit Checkpoint::prepare_gossip_for(const SavedState& saved, const Origin& from) {
  GossipFit fit = GossipFit::none;
  if (saved.header().gossip_count > 0) {
    mixed_.prepare_gossip();
    if (mixed_.gossip() == nullptr) {
      fail(Status::mismatch, "the saved state of '", tensor_.name(), "' has outer steps of its own, or of a model of ",
           "other tensors: load it with the granularity= and the tensors with which it was saved");
    }
    fit = fit_of_gossip(saved, from);
  }
  if (fit == GossipFit::none || fit == GossipFit::other_team) mixed_.forget_gossip();
  if (fit == GossipFit::other_team) mixed_.prepare_gossip();
  return fit;
}

void Checkpoint::take_gossip(const SavedState& saved, const Origin& from, GossipFit fit) const {
  if (fit == GossipFit::none) return;
  mixed_.gossip()->forget_late_exchange();
  GossipState state = gossip_state();
  const GossipReader reader = gossip_reader(saved, from, mixed_);
  std::ranges::fill(take_added_span(state, mixed_.mixer(), reader), 0.0F);
  if (fit == GossipFit::other_rank) state.own.forget_residuals();
  reader.read(state, fit == GossipFit::own ? GossipParts::all : GossipParts::common);
  if (fit == GossipFit::own && mixed_.mixer() != nullptr) mixed_.mixer()->state_loaded();
}

}  // namespace gossamer
