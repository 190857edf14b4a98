// The state of a tensor that outlives its calls: how it is read, saved, loaded and reset.
#include <algorithm>
#include <array>
#include <cmath>

#include "compress/kernels/kernels.hpp"
#include "lib/gossip/asynchronous/asynchronous.hpp"
#include "lib/plan/device/device_sum.hpp"
#include "lib/tensor/fragments.hpp"
#include "lib/tensor/gossip.hpp"
#include "lib/tensor/tensor.hpp"

namespace gossamer {
namespace {

using Feedback = SavedState::Feedback;
using Origin = SavedState::Origin;

std::size_t floats_in(const std::vector<std::span<float>>& spans) noexcept {
  std::size_t floats = 0;
  for (const std::span<float> each : spans) floats += each.size();
  return floats;
}

std::vector<std::span<float>> state_of(const std::unique_ptr<Gossip>& gossip) {
  return gossip ? gossip->state() : std::vector<std::span<float>>();
}

void copy_floats(Bytes from, std::span<float> to) noexcept {
  if (!to.empty()) std::memcpy(to.data(), from.data(), to.size_bytes());
}

std::uint64_t hash_of(std::string_view text) noexcept {
  return fnv1a(text.data(), text.size());
}

Feedback feedback_of(const TensorMemory& memory) noexcept {
  if (is_uncompressed(memory.codec())) return Feedback::exact;
  return memory.error_feedback ? Feedback::on : Feedback::off;
}

/// Hash of the outer optimiser and the fragments; 0 without both.
std::uint64_t outer_of(const World& world) noexcept {
  const GossipChoice& choice = world.gossip;
  if (choice.in_fragments()) return hash_of(choice.outer) + 2 * choice.fragments + (choice.late > 0 ? 1 : 0);
  return world.gossip.outer.empty() || world.gossip.outer == "none" ? 0 : hash_of(world.gossip.outer);
}

/// The same, and whether their memory holds doubles. Earlier versions kept floats for tensors of every type, and for a
/// model's vector also without an outer optimiser.
std::uint64_t outer_of(const Tensor& tensor) noexcept {
  const std::uint64_t hash = outer_of(tensor.world());
  return (hash != 0 || tensor.is_vector()) && tensor.shape().dtype == DType::float64 ? ~hash : hash;
}

/// How many spans at the end of gossip's memory are of use among any ranks.
std::size_t portable_spans(Tensor& tensor) {
  return tensor.fragments() != nullptr ? Fragments::kPortableSpans : 1;
}

/// The memory into which the end of a saved gossip state is loaded.
struct GossipMemory {
  GossipMemory(std::vector<std::span<float>> memory, Tensor& tensor, const Origin& from) : spans(std::move(memory)) {
    const bool has_doubles = outer_of(tensor) != outer_of(tensor.world());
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

}  // namespace

// ---- The residual --------------------------------------------------------------------------------------------------

void Tensor::copy_residual(std::span<float> out) {
  if (device_sum_ && device_sum_->has_residual()) return device_sum_->copy_residual(out);
  const std::span<const float> now = residual();
  if (now.empty()) {
    std::ranges::fill(out, 0.0F);
  } else {
    std::ranges::copy(now, out.begin());
  }
  add_carried(out);
}

void Tensor::set_residual(std::span<const float> values) {
  wait_for_exchange();
  if (world_.gossip.in_fragments()) {
    fail(Status::unsupported, "'", name(), "' is mixed in fragments, which have residuals of their own: save and load ",
         "its state instead");
  }
  const auto wrong = std::ranges::find_if_not(values, [](float value) { return std::isfinite(value); });
  if (wrong != values.end()) {
    fail(Status::argument, "element ", wrong - values.begin(), " of the residual for '", name(), "' is ", *wrong);
  }
  const Saved mine = saved();
  forget_residual(mine);
  place_residual(std::as_bytes(values), {0, values.size()}, mine, false);
}

void Tensor::forget_residual(const Saved& mine) {
  std::ranges::fill(mine.residual, 0.0F);
  mine.summed.carried_.forget({mine.first, shape_.count()});
  mine.summed.heir_.reset();
}

void Tensor::add_carried(std::span<float> out, std::size_t first) const {
  if (carried_.empty()) return;
  const std::span<const float> carried = carried_.values().subspan(first, out.size());
  std::ranges::transform(out, carried, out.begin(), std::plus<>());
}

double Tensor::residual_norm() {
  if (device_sum_ && device_sum_->has_residual()) {
    std::vector<float> copy(shape_.count());
    device_sum_->copy_residual(copy);
    return std::sqrt(kernels::sum_of_squares(copy));
  }
  return std::sqrt(kernels::sum_of_squares(residual()));
}

// ---- Saving --------------------------------------------------------------------------------------------------------

std::uint64_t Tensor::placement() const noexcept {
  if (world_.board == nullptr) {
    const bool by_nccl = !world_.dimensions.empty() && world_.dimensions.front().summed_by == SummedBy::nccl;
    return by_nccl ? hash_of(world_.topology.spec()) : 0;
  }
  std::uint64_t hash = 0;
  for (const std::vector<int>& ranks : world_.board->group().ranks_of) {
    hash = fnv1a(reinterpret_cast<const char*>(ranks.data()), ranks.size() * sizeof(int), hash ^ ranks.size());
  }
  return hash;
}

/// The tensor whose gossip this one saves: the first member of a ModelGroup saves that of the vector.
Tensor& Tensor::mixed() {
  Tensor& summed = saved().summed;
  return owns_codec() ? summed : *this;
}

std::size_t Tensor::saved_bytes() {
  wait_for_exchange();
  const Saved mine = saved();
  const std::size_t residual = mine.summed.carried_.empty() ? mine.residual.size() : shape_.count();
  return SavedState::bytes_for(residual + mine.codec.size() + floats_in(state_of(mixed().gossip_)));
}

void Tensor::save(MutableBytes out, SavedState::Checksum checksum) {
  wait_for_exchange();
  const Saved mine = saved();
  const Progress& progress = mine.memory.progress;
  std::vector<float> with_carried;
  if (!mine.summed.carried_.empty()) {
    with_carried.resize(shape_.count());
    copy_residual(with_carried);
  }
  std::vector<std::span<const float>> floats = {with_carried.empty() ? mine.residual : with_carried, mine.codec};
  const std::vector<std::span<float>> gossip = state_of(mixed().gossip_);
  floats.insert(floats.end(), gossip.begin(), gossip.end());
  const std::string_view layout = mine.memory.codec().name();
  const SavedState::Header header{
      .owner = SavedState::fingerprint({.name = name(), .shape = shape_, .codec = registered_codec_}),
      .calls = progress.calls,
      .measured = mine.memory.measured,
      .dense = progress.dense,
      .mixes = this->progress().mixes,
      .rounds = mixed().progress().rounds,
      .mailbox = mailbox_ ? mailbox_->state() : Asynchronous::State(),
      .residual_count = floats.front().size(),
      .codec_count = mine.codec.size(),
      .gossip_count = floats_in(gossip),
      .gossip = mixed().gossip_ ? mixed().gossip_->state_fingerprint() : 0};
  // What the other ranks have yet to hear of a loaded state is saved too. Gossip's memory is always this rank's.
  const Origin origin{.rank = mixed().gossip_ ? world_.rank : mine.summed.heir_.value_or(world_.rank),
                      .ranks = world_.size,
                      .placement = placement(),
                      .share = mine.share.value_or(ElementRange{0, shape_.count()}),
                      .layout = mine.summed.begins_anew_ ? 0 : hash_of(layout),
                      .grouped = mine.share ? 1U : 0U,
                      .feedback = feedback_of(mine.memory),
                      .outer = mixed().gossip_ ? outer_of(mixed()) : 0};
  SavedState::write(out, header, origin, floats, checksum);
}

// ---- Loading -------------------------------------------------------------------------------------------------------

void Tensor::load(const SavedState& state) {
  wait_for_exchange();
  const Saved mine = saved();
  const Origin from = origin_of(state, mine);
  const LoadedStates::Use use = loaded_.use_of(state, from, name(), totals_.calls);
  if (use != LoadedStates::Use::residual_too) {
    const GossipMemory gossip(mixed().gossip_for(state, from), mixed(), from);
    if (Fragments* const parts = fragments()) parts->forget_failure();
    take_progress(state, from, mine);
    take_codec_memory(state, from, mine);
    gossip.fill_from(state.gossip());
    forget_residual(mine);
  }
  if (use != LoadedStates::Use::without_residual)
    take_residual(state, from, mine, use == LoadedStates::Use::residual_too);
  loaded_.add(state, from, use, totals_.calls);
}

void Tensor::take_over(const SavedState& state) {
  const Saved mine = saved();
  Origin from = origin_of(state, mine);
  from.rank = world_.rank;
  from.ranks = world_.size;
  take_progress(state, from, mine);
  take_codec_memory(state, from, mine);
  std::ranges::fill(mine.residual, 0.0F);
  mine.summed.carried_.forget({mine.first, shape_.count()});
  take_residual(state, from, mine, false);
  flushes_ = false;
  Tensor& owner = mixed();
  owner.forget_gossip();
  if (state.header().gossip_count == 0) return;
  owner.prepare_gossip();
  const std::vector<std::span<float>> all = owner.gossip_->state();
  if (!owner.gossip_->has_mixer() && all.size() == 1 && all.front().size() == state.header().gossip_count) {
    copy_floats(state.gossip(), all.front());
  }
}

void Tensor::succeed(const Tensor& old) noexcept {
  totals_ = old.totals_;
  set_priority(old.urgency().priority);
}

/// Throws `mismatch` if the state is not this tensor's.
Origin Tensor::origin_of(const SavedState& state, const Saved& mine) const {
  StateOwner owner{.name = name(), .shape = shape_, .codec = registered_codec_};
  if (&mine.summed != this) {
    owner.vector = &mine.summed.shape();
    owner.first = mine.first;
  }
  std::optional<Origin> from = state.origin_for(owner);
  if (!from && registered_codec_ != spec_) {
    owner.codec = spec_;
    from = state.origin_for(owner);
  }
  if (!from) {
    fail(Status::mismatch, "the saved state belongs to a tensor of another name, type, shape or codec than '", name(),
         "' with ", registered_codec_);
  }
  const std::uint64_t residuals = state.header().residual_count;
  if (from->share.offset > shape_.count() || from->share.count > shape_.count() - from->share.offset ||
      (residuals > 0 && residuals != from->share.count && residuals != shape_.count()))
    fail(Status::corrupt, "the saved state of '", name(), "' has a residual of ", residuals, " elements");
  const Feedback now = feedback_of(mine.memory);
  if (from->feedback != now && from->feedback != Feedback::exact && now != Feedback::exact) {
    const bool was_on = from->feedback == Feedback::on;
    fail(Status::mismatch, "the state of '", name(), "' was saved ", was_on ? "with" : "without",
         " error feedback: register the tensor with ef=", was_on ? "on" : "off", ", not with ", spec_);
  }
  return *from;
}

void Tensor::take_progress(const SavedState& state, const Origin& from, const Saved& mine) {
  const SavedState::Header& header = state.header();
  Asynchronous::State mailbox = header.mailbox;
  if (from.ranks > 0 && from.ranks != world_.size) mailbox.weight = 1;  // all weights add up to the number of ranks
  if (mailbox.pushes > 0 || mailbox.weight != 1) prepare_mailbox();     // first, since it may throw
  if (mailbox_) mailbox_->restore(mailbox);
  Progress& gossip_progress = progress();  // a share's tensor counts the sums only
  rounds_compared_ = rounds_compared_ && header.rounds == gossip_progress.rounds;
  gossip_progress.mixes = header.mixes;
  mixed().progress().rounds = header.rounds;
  mine.memory.progress.calls = header.calls;
  mine.memory.progress.dense = header.dense;
  mine.memory.measured = header.measured;
}

/// All ranks that compress something together must have the same memory. So if this rank cannot take the saved one, it
/// tells the others in the next all-reduce, and all begin anew.
void Tensor::take_codec_memory(const SavedState& state, const Origin& from, const Saved& mine) {
  if (!owns_codec()) return;
  const bool grouped = mine.share.has_value();
  const bool same_place = from.ranks == 0 || from.placement == placement();
  const bool same_share = grouped ? from.grouped != 0 && same_place && from.share == *mine.share : from.grouped == 0;
  const bool fits = same_share && from.layout == hash_of(mine.memory.codec().name()) &&
                    state.codec().size() == mine.codec.size_bytes();
  if (fits) {
    copy_floats(state.codec(), mine.codec);
  } else {
    mine.memory.reset_codec();
  }
  mine.summed.begins_anew_ = !fits;
}

void Tensor::take_residual(const SavedState& state, const Origin& from, const Saved& mine, bool add) {
  const Bytes floats = state.residual();
  const std::uint64_t count = floats.size() / sizeof(float);
  place_residual(floats, count == from.share.count ? from.share : ElementRange{0, count}, mine, add);
  const int heir = loaded_.heir_of(from);
  const bool counts = std::ranges::any_of(floats, [](std::byte each) { return each != std::byte{0}; });
  if (counts && heir != world_.rank) mine.summed.heir_ = heir;
}

/// The residual of the elements `saved` goes where this rank's codec keeps its own, as far as it can; the rest into the
/// next contribution.
void Tensor::place_residual(Bytes floats, ElementRange saved, const Saved& mine, bool add) {
  const ElementRange kept =
      mine.residual.empty() ? ElementRange{saved.offset, 0} : mine.share.value_or(ElementRange{0, shape_.count()});
  const std::uint64_t first = std::clamp(kept.offset, saved.offset, saved.end());
  const std::uint64_t last = std::clamp(kept.end(), first, saved.end());
  const auto part = [&](std::uint64_t begin, std::uint64_t end) {
    return floats.subspan((begin - saved.offset) * sizeof(float), (end - begin) * sizeof(float));
  };
  if (last > first) {
    const std::span<float> place = mine.residual.subspan(first - kept.offset, last - first);
    if (add) {
      add_floats(part(first, last), place);
    } else {
      copy_floats(part(first, last), place);  // to the bit: −0 stays
    }
  }
  CarriedResidual& carried = mine.summed.carried_;
  const std::size_t all = mine.summed.shape().count();
  carried.add(all, mine.first + saved.offset, part(saved.offset, first));
  carried.add(all, mine.first + last, part(last, saved.end()));
  if (!carried.empty()) mine.summed.prepare_to_carry(carried);
}

/// The memory into which the end of the saved gossip state is to be loaded: all of it or, if the neighbours are others
/// now, the outer optimiser's. The method then begins anew, on all ranks. Forgets this tensor's gossip state if none
/// was saved.
std::vector<std::span<float>> Tensor::gossip_for(const SavedState& state, const Origin& from) {
  if (state.header().gossip_count == 0) {
    forget_gossip();
    return {};
  }
  prepare_gossip();
  GossipMemory all(gossip_->state(), *this, from);
  const bool same =
      gossip_->state_fingerprint() == state.header().gossip && all.saved_floats() == state.header().gossip_count;
  const bool own = from.ranks == 0 || from.rank == world_.rank || (!gossip_->has_mixer() && fragments() == nullptr);
  if (same && own) return all.spans;
  if (same || (from.ranks == world_.size && from.placement == placement())) {
    if (!own) {
      fail(Status::mismatch, "the saved state of '", name(), "' is that of rank ", from.rank, ", which has ",
           gossip_->has_mixer() ? "other neighbours for gossip" : "other residuals", ": load on rank ", world_.rank,
           " the state that it has saved itself");
    }
    fail(Status::mismatch, "the saved state of '", name(),
         "' is of another gossip method, outer optimiser or graph than mixing=", world_.gossip.mixing,
         " outer=", world_.gossip.outer, " on ", world_.topology.spec(),
         ", or of other fragments than fragments=", world_.gossip.fragments, " late=", world_.gossip.late);
  }
  forget_gossip();
  if (from.outer == 0 || (from.outer != outer_of(world_) && from.outer != outer_of(*this))) return {};
  prepare_gossip();
  all.spans = gossip_->state();
  all.spans.erase(all.spans.begin(), all.spans.end() - static_cast<std::ptrdiff_t>(portable_spans(*this)));
  if (all.saved_floats() > state.header().gossip_count)
    fail(Status::corrupt, "the saved state of '", name(), "' lacks a part of the outer optimiser's memory");
  return all.spans;
}

void Tensor::reset() {
  wait_for_exchange();
  const Saved mine = saved();
  forget_residual(mine);
  loaded_.forget();
  rounds_compared_ = rounds_compared_ && progress().rounds == 0;
  mine.memory.progress = {};
  progress().mixes = mixed().progress().rounds = 0;
  if (owns_codec()) {
    mine.memory.reset_codec();
    mine.memory.measured = {};
  }
  if (mailbox_) mailbox_->restore({});
  mixed().forget_gossip();
}

void Tensor::take_second_moments(std::span<const float> moments) {
  // Only one codec uses second moments, so the Codec interface does not mention them.
  auto* taker = dynamic_cast<TakesSecondMoments*>(&memory_.codec());
  if (taker == nullptr)
    fail(Status::unsupported, "'", name(), "' has codec ", spec_, ", which takes no second moments");
  taker->second_moments(moments);
}

}  // namespace gossamer
