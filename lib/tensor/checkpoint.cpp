#include "lib/tensor/checkpoint.hpp"

#include <algorithm>

#include "lib/state/other_owner.hpp"
#include "lib/tensor/fragments.hpp"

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
    const bool is_other = choice.is_isotropic && !choice.outer.starts_with(outer);
    if (is_other && (from.outer == hash || from.outer == ~hash)) return outer;
  }
  return choice.outer;
}

/// The same, and whether their memory holds doubles. Earlier versions kept floats for tensors of every type, and for a
/// model's vector also without an outer optimiser.
std::uint64_t outer_of(const Tensor& tensor) noexcept {
  const std::uint64_t hash = outer_in_floats_of(tensor);
  return (hash != 0 || tensor.role().is_vector) && tensor.shape().dtype == DType::float64 ? ~hash : hash;
}

/// How many spans at the end of gossip's memory are of use among any ranks.
std::size_t portable_spans(const Tensor& tensor) {
  return tensor.fragments() != nullptr ? Fragments::kPortableSpans : 1;
}

/// The memory into which the end of a saved gossip state is loaded.
struct GossipMemory {
  GossipMemory(std::vector<std::span<float>> memory, const Tensor& tensor, const SavedState::Origin& from)
      : spans(std::move(memory)) {
    const bool has_doubles = outer_of(tensor) != outer_in_floats_of(tensor);
    if (has_doubles && from.outer != outer_of(tensor)) narrow_spans = portable_spans(tensor);
  }

  std::vector<std::span<float>> spans;
  /// So many of the last spans begin with doubles that the state has as floats. Such a span ends with at most one
  /// float.
  std::size_t narrow_spans = 0;

  [[nodiscard]] std::size_t narrowed_in(std::size_t span) const noexcept {
    return span + narrow_spans < spans.size() ? 0 : spans[span].size() / 2;
  }
  [[nodiscard]] std::size_t saved_floats() const noexcept {
    std::size_t floats = floats_in(spans);
    for (std::size_t i = 0; i < spans.size(); ++i) floats -= narrowed_in(i);
    return floats;
  }
  void fill_from(Bytes gossip) const {
    ByteReader reader(gossip.last(saved_floats() * sizeof(float)));
    for (std::size_t i = 0; i < spans.size(); ++i) {
      ByteWriter writer(std::as_writable_bytes(spans[i]));
      for (std::size_t left = narrowed_in(i); left > 0; --left) writer.put(static_cast<double>(reader.get<float>()));
      const std::span<float> rest = spans[i].subspan(2 * narrowed_in(i));
      copy_floats(reader.take(rest.size_bytes()), rest);
    }
  }
};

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

std::vector<std::span<float>> Checkpoint::gossip_memory() const {
  return mixed_.gossip() != nullptr ? mixed_.gossip()->state() : std::vector<std::span<float>>();
}

Fragments* Checkpoint::own_fragments() const noexcept {
  return mixed_.gossip() != nullptr ? mixed_.gossip()->fragments() : nullptr;
}

/// The end of gossip's memory, which is of use to any rank of any team.
std::vector<std::span<float>> Checkpoint::portable_memory() const {
  std::vector<std::span<float>> all = gossip_memory();
  if (all.empty() || (mixed_.mixer() != nullptr && outer_in_floats_of(mixed_) == 0)) return {};
  all.erase(all.begin(), all.end() - static_cast<std::ptrdiff_t>(portable_spans(mixed_)));
  return all;
}

std::size_t Checkpoint::portable_floats() const {
  return floats_in(portable_memory());
}

// ---- Saving ---------------------------------------------------------------------------------------------------------

std::size_t Checkpoint::residual_floats() const noexcept {
  return saves_all_elements() ? part_.elements.count : part_.residual.size();
}

std::size_t Checkpoint::bytes() const {
  return SavedState::bytes_for(residual_floats() + floats_in(codec_memory()) + floats_in(gossip_memory()));
}

std::vector<std::span<float>> Checkpoint::gossip_to_save() const {
  Fragments* const parts = own_fragments();
  return parts != nullptr ? parts->state_to_save() : gossip_memory();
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
      .gossip_count = floats_in(gossip_to_save()),
      .gossip = gossip != nullptr ? gossip->state_fingerprint() : 0};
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
    write_floats(gossip_to_save(), writer);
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
  const std::vector<std::span<float>> memory = gossip_to_save();
  into.resize(0, floats_in(memory));
  ByteWriter writer(into.floats());
  write_floats(memory, writer);
  state.set_gossip(into.floats());
}

SavedState Checkpoint::snapshot_for_others(Snapshot& into) const {
  SavedState::Header taken = header();
  taken.residual_count = 0;
  into.resize(0, taken.codec_count + taken.gossip_count);
  ByteWriter writer(into.floats());
  write_floats(codec_memory(), writer);
  write_floats(gossip_to_save(), writer);
  return {taken, origin(), into};
}

// ---- Loading --------------------------------------------------------------------------------------------------------

void Checkpoint::load(const SavedState& saved) {
  tensor_.wait_for_exchange();
  const Origin from = origin_of(saved);
  const std::uint64_t calls = tensor_.plan().totals().calls;
  const LoadedStates::Use use = tensor_.loaded_states().use_of(saved, from, tensor_.name(), calls);
  if (use != LoadedStates::Use::residual_too) {
    std::vector<std::span<float>> memory;
    const auto find_memory = [&] { memory = gossip_memory_for(saved, from); };
    mixed_.set_outer(outer_after(from, team_.gossip), find_memory);
    const GossipMemory gossip(std::move(memory), mixed_, from);
    if (Fragments* const parts = own_fragments()) parts->forget_exchange();
    take_mailbox(saved, from);  // This comes first, since it may throw.
    take_progress(saved);
    take_codec_memory(saved, from);
    gossip.fill_from(saved.gossip());
    part_.forget_residual();
  }
  if (use != LoadedStates::Use::without_residual) take_residual(saved, from, use == LoadedStates::Use::residual_too);
  if (use != LoadedStates::Use::without_residual && owes_something(saved)) {
    part_.state.residual_ranks = residual_ranks(from, team_.size);
  }
  tensor_.loaded_states().add(saved, from, use, calls);
}

void Checkpoint::restore(const SavedState& saved) {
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
  if (saved.header().gossip_count == 0) return;
  mixed_.prepare_gossip();
  const std::uint64_t floats = saved.header().gossip_count;
  const bool has_mixer = mixed_.mixer() != nullptr;
  const bool takes_all = !has_mixer && floats_in(gossip_memory()) == floats;
  const GossipMemory memory(takes_all ? gossip_memory() : portable_memory(), mixed_, from);
  if (has_mixer ? memory.saved_floats() <= floats : memory.saved_floats() == floats)
    return memory.fill_from(saved.gossip());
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

/// Returns the memory into which the end of the saved gossip state is to be loaded. That is all of gossip's memory or,
/// if the neighbours are others now, only the outer optimiser's. The method then begins anew on all ranks. If no gossip
/// was saved, the tensor forgets its own.
std::vector<std::span<float>> Checkpoint::gossip_memory_for(const SavedState& saved, const Origin& from) {
  const SavedState::Header& header = saved.header();
  if (header.gossip_count == 0) {
    mixed_.forget_gossip();
    return {};
  }
  mixed_.prepare_gossip();
  if (mixed_.gossip() == nullptr) {
    fail(Status::mismatch, "the saved state of '", tensor_.name(), "' has outer steps of its own, or of a model of ",
         "other tensors: load it with the granularity= and the tensors with which it was saved");
  }
  GossipMemory all(gossip_memory(), mixed_, from);
  const bool has_mixer = mixed_.mixer() != nullptr;
  const bool same = mixed_.gossip()->state_fingerprint() == header.gossip && all.saved_floats() == header.gossip_count;
  const bool own = from.ranks == 0 || from.rank == team_.rank || !mixed_.gossip()->has_own_state();
  if (same && own) return all.spans;
  if (const Fragments* const parts = own_fragments(); same && parts != nullptr && !parts->has_codec_memory()) {
    // One rank's checkpoint is enough. The gossip stays, since it numbers its calls as that rank's does.
    for (const std::span<float> each : all.spans) std::ranges::fill(each, 0.0F);
    return portable_memory();
  }
  if (same || (from.ranks == team_.size && from.placement == mixed_.plan().placement())) {
    if (!own) {
      fail(Status::mismatch, "the saved state of '", mixed_.name(), "' is that of rank ", from.rank, ", which has ",
           has_mixer ? "other neighbours for gossip" : "other memory of the codec", ": load on rank ", team_.rank,
           " the state that it has saved itself");
    }
    const GossipChoice& choice = team_.gossip;
    fail(Status::mismatch, "the saved state of '", mixed_.name(),
         "' is of another gossip method, outer optimiser or graph than mixing=", choice.mixing,
         " outer=", mixed_.outer(), " on ", team_.topology->spec(),
         ", or of other fragments than fragments=", choice.fragments, " late=", choice.late);
  }
  mixed_.forget_gossip();
  if (from.outer == 0 || (from.outer != outer_in_floats_of(mixed_) && from.outer != outer_of(mixed_))) return {};
  mixed_.prepare_gossip();
  all.spans = portable_memory();
  if (all.saved_floats() > header.gossip_count) {
    fail(Status::corrupt, "the saved state of '", mixed_.name(), "' lacks a part of the outer optimiser's memory");
  }
  return all.spans;
}

}  // namespace gossamer
