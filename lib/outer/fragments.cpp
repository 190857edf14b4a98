#include "lib/outer/fragments.hpp"

#include <algorithm>
#include <utility>

#include "base/huge_pages.hpp"
#include "lib/plan/convert.hpp"

namespace gossamer {
namespace {

std::vector<Gains::Arrays> arrays_of_fragments(const Plan& plan, const OuterRule& rule) {
  const std::size_t count = plan.team().gossip.fragments;
  const Shape shape{CommonModel::precision_for(plan.shape().dtype), plan.shape().dims};
  const std::vector<ElementRange> between_blocks = plan.matrices().cut(count);
  std::vector<Gains::Arrays> arrays(count);
  for (std::size_t i = 0; i < count; ++i) {
    const ElementRange range = OuterStep::flattens(plan, rule) ? between_blocks[i] : share_range(shape, count, i);
    arrays[i] = plan.matrices().arrays_in(range);
  }
  return arrays;
}

}  // namespace

Fragments::Fragments(Plan& plan, const OuterRule& rule)
    : plan_(plan), common_(plan.shape(), rule, arrays_of_fragments(plan, rule), plan.team().gossip.every_from) {
  OuterStep::flattens(plan, rule) ? cut_between_blocks() : cut_evenly();
  std::size_t longest = 0;
  for (const Fragment& fragment : fragments_) {
    longest = std::max<std::size_t>(longest, fragment.range.count);
    memory_bytes_ += fragment.plan->memory_bytes() + fragment.outer_step->memory_bytes();
  }
  resize_in_huge_pages(changes_, longest * size_of(common_.precision()));
  if (plan.team().gossip.late > 0) late_.correction.resize(changes_.size());
  if (plan.team().gossip.late > 0 && shrinks()) before_owed_.residual.reserve(longest);
  memory_bytes_ += common_.memory_bytes() + changes_.size() + late_.correction.size() +
                   before_owed_.residual.capacity() * sizeof(float);
}

/// Under on_failure=shrink the state must fit every team. So each rank compresses its own values there, even if the
/// present members are all on one host.
const std::string& Fragments::codec_of_model() const noexcept {
  return shrinks() ? plan_.registered_codec() : plan_.codec_spec();
}

void Fragments::cut_evenly() {
  const Shape shape{common_.precision(), plan_.shape().dims};
  const std::size_t count = plan_.team().gossip.fragments;
  const std::string codec = codec_of_shares(codec_of_model(), shape, count);
  for (std::size_t i = 0; i < count; ++i) {
    const Shape part = share_shape(shape, count, i);
    PlanSpec spec{name_of(plan_.name(), i), part, make_codec(codec, part), plan_.board()};
    spec.is_between_ranks = shrinks();
    add_fragment(share_range(shape, count, i), std::move(spec));
  }
}

/// A plan between ranks has a residual for all elements, as an IsotropicMean needs it.
void Fragments::cut_between_blocks() {
  for (const ElementRange& range : plan_.matrices().cut(plan_.team().gossip.fragments)) {
    const Matrices matrices = plan_.matrices().within(range);
    const Shape part = matrices.shape(common_.precision());
    PlanSpec spec{.name = name_of(plan_.name(), fragments_.size()),
                  .shape = part,
                  .codec = make_codec(codec_of_shares(codec_of_model(), part, 1), part),
                  .board = plan_.board(),
                  .is_between_ranks = shrinks() || !matrices.empty(),
                  .matrices = matrices};
    add_fragment(range, std::move(spec));
  }
}

void Fragments::add_fragment(ElementRange range, PlanSpec spec) {
  auto plan = std::make_unique<Plan>(plan_.team(), std::move(spec));
  const bool flattens = OuterStep::flattens(plan_, common_.rule());
  auto outer_step = std::make_unique<OuterStep>(*plan, range, common_, journal_, flattens);
  fragments_.push_back({range, std::move(plan), std::move(outer_step)});
}

std::string Fragments::name_of(const std::string& model, std::size_t fragment) {
  return sentence(model, ", fragment ", fragment);
}

CommonModel::Part Fragments::part_of(const CallData& model, ElementRange range) const noexcept {
  return CommonModel::Part{common_.type(), {model.data, plan_.shape().bytes()}}.only(range);
}

CommonModel::Part Fragments::part_of(MutableBytes room, ElementRange range) const noexcept {
  const DType type = common_.precision();
  return {type, room.first(range.count * size_of(type)), range.offset};
}

Task Fragments::run(Call& call, const CallData& model, MixStep step) {
  const GossipChoice& choice = plan_.team().gossip;
  share_made_ = step.share_made;
  co_await apply(call, model);
  has_applied_ = !model.refusal;
  if (step.flushes) {
    co_await exchange_now(call, model, fragments_, step);
  } else if (choice.exchanges(step.number)) {
    const std::optional<std::uint64_t> due = choice.fragment_of(step.number);
    if (!due || !common_.is_known()) {
      co_await exchange_now(call, model, fragments_, step);
    } else if (choice.late == 0) {
      co_await exchange_now(call, model, std::span(fragments_).subspan(*due, 1), step);
    } else {
      begin(call, model, fragments_[*due]);
    }
  }
  model.refusal.throw_if_any();
}

// A result that was loaded, or that a refused call has left, may be of another fragment than the number says.
std::optional<MixRanges> Fragments::ranges(std::uint64_t call) const noexcept {
  const GossipChoice& choice = plan_.team().gossip;
  const std::optional<std::uint64_t> due = choice.fragment_of(call);
  if (!has_applied_ || !common_.is_known() || (choice.exchanges(call) && !due)) return std::nullopt;
  const ElementRange sent = due ? fragments_[*due].range : ElementRange();
  if (choice.late == 0) return MixRanges{sent, sent, {}};
  const std::optional<std::uint64_t> arrives =
      choice.applies(call) ? choice.fragment_of(call - choice.late) : std::nullopt;
  if (!arrives) return MixRanges{sent, {}, {}};
  return arrives == due ? MixRanges{sent, sent, {}} : MixRanges{sent, {}, fragments_[*arrives].range};
}

// ---- An exchange ---------------------------------------------------------------------------------------------------

/// Gives the exchange the number by which the ranks compare it and draw its random numbers.
void Fragments::begin_call(const Fragment& fragment) {
  fragment.plan->progress() = {.calls = plan_.progress().rounds++};
  fragment.plan->call().begin("all-reduce", fragment.plan->next_tag());
}

Task Fragments::exchange_now(Call& call, const CallData& model, std::span<const Fragment> fragments, MixStep mix) {
  for (const Fragment& fragment : fragments) {
    const Exchange exchange{.step = common_.next_step(mix.flushes),
                            .model = part_of(model, fragment.range),
                            .changes = part_of(changes_, fragment.range),
                            .flushes = mix.flushes,
                            .own_steps = plan_.team().gossip.own_steps(mix),
                            .refusal = model.refusal};
    begin_call(fragment);
    co_await fragment.plan->counted(fragment.outer_step->run(call, exchange), model.refusal);
    call.add(fragment.plan->call());
  }
  common_.mark_known();
}

// ---- Late results --------------------------------------------------------------------------------------------------

const Fragments::Fragment* Fragments::late_fragment() const noexcept {
  return late_.stage == Stage::none || late_.correction.empty() ? nullptr : &fragments_[late_.fragment];
}

void Fragments::enter(Stage stage, const Fragment& fragment) noexcept {
  late_.stage = stage;
  late_.fragment = static_cast<std::size_t>(&fragment - fragments_.data());
  late_.elements = fragment.range;
}

/// A result that has arrived fits every cut. An owed exchange of other elements sends the model of its next call.
void Fragments::resume(LateResult saved) {
  late_.stage = Stage::none;
  if (saved.stage == Stage::none || late_.correction.empty()) return;
  if (!saved.has_arrived() && saved.fragment >= fragments_.size()) return;
  saved.correction.resize(std::max(saved.correction.size(), late_.correction.size()));
  changes_.resize(saved.correction.size());
  late_ = std::move(saved);
  if (owed() && late_.elements != late_fragment()->range) enter(Stage::owed_by_newcomer, *late_fragment());
}

void Fragments::begin(Call& call, const CallData& model, const Fragment& fragment) {
  const CommonModel::Part sent = part_of(model, fragment.range);
  const CommonModel::Part kept = part_of(late_.correction, fragment.range);
  if (!model.refusal) convert_values(sent.type, sent.values, kept.type, kept.values);
  start(call, fragment, sent, model.refusal);
}

/// The exchange has the number that it had at first, so that the same ranks get the same bits again.
void Fragments::begin_again(Call& call, const CallData& model, const Fragment& fragment) {
  const bool has_sent_model = std::exchange(late_.stage, Stage::none) == Stage::owed;
  --plan_.progress().rounds;
  if (!has_sent_model) return begin(call, model, fragment);
  start(call, fragment, part_of(late_.correction, fragment.range), model.refusal);
}

std::optional<std::uint64_t> Fragments::owed() const noexcept {
  return late_.has_arrived() || late_fragment() == nullptr ? std::nullopt : std::optional(late_.fragment);
}

void Fragments::owe_as_newcomer(std::optional<std::uint64_t> fragment) noexcept {
  has_applied_ = false;
  late_.stage = Stage::none;
  if (fragment && *fragment < fragments_.size()) enter(Stage::owed_by_newcomer, fragments_[*fragment]);
}

void Fragments::start(Call& call, const Fragment& fragment, const CommonModel::Part& sent, const DataRefusal& refusal) {
  const Exchange exchange{.step = common_.next_step(false),
                          .model = sent,
                          .changes = part_of(changes_, fragment.range),
                          .own_steps = share_made_ * static_cast<double>(plan_.team().gossip.every),
                          .refusal = refusal};
  fragment.outer_step->find_changes(call, exchange);
  if (shrinks() && !refusal) {  // A refused exchange fails on all ranks, and changes nothing.
    const TensorState& before = fragment.plan->state();
    before_owed_.residual.resize(before.residual.empty() && before.carried.empty() ? 0 : fragment.range.count);
    if (!before_owed_.residual.empty()) fragment.plan->residual().copy_to(before_owed_.residual);
    before_owed_.measured = before.measured;
    owed_ = &fragment;
    enter(Stage::owed, fragment);
  }
  begin_call(fragment);
  background_.start(exchange_late(fragment, exchange), fragment.plan->call());
}

/// Moves the common model by m, and turns x' into the correction.
void Fragments::take_late(const Fragment& fragment) {
  const CommonModel::Part values = part_of(changes_, fragment.range);
  const CommonModel::Part correction = part_of(late_.correction, fragment.range);
  fragment.outer_step->move_common_model(common_.next_step(false), values);
  common_.get(values);
  const bool was_dropped = fragment.outer_step->has_dropped_own_delta();
  if (!was_dropped) kernels::add_scaled(values.type, values.values, correction.values, -1);
  kernels::copy(values.values, correction.values.data());
  enter(was_dropped ? Stage::replaces : Stage::arrived, fragment);
}

/// The model is not touched.
Task Fragments::exchange_late(const Fragment& fragment, Exchange exchange) {
  co_await fragment.plan->counted(fragment.outer_step->average(exchange), exchange.refusal);
  if (!shrinks()) take_late(fragment);
}

/// If there is anything to apply. What a failed exchange should have carried is still part of x − a.
Task Fragments::apply(Call& call, const CallData& model) {
  if (owed() && owed_ == nullptr) begin_again(call, model, *late_fragment());
  co_await background_.arrive(call);
  const Fragment* const begun = std::exchange(owed_, nullptr);
  if (begun != nullptr) late_.stage = Stage::none;
  if (const std::exception_ptr failure = background_.take_failure()) std::rethrow_exception(failure);
  const Stopwatch watch(call.time.decode);
  if (begun != nullptr) take_late(*begun);
  if (model.refusal) co_return;  // The data are not the model, so a later call applies the correction.
  const Stage stage = std::exchange(late_.stage, Stage::none);
  if (stage < Stage::arrived) co_return;
  const CommonModel::Part weights = part_of(model, late_.elements);
  const CommonModel::Part values = part_of(changes_, late_.elements);
  convert_values(weights.type, weights.values, values.type, values.values);
  if (stage == Stage::replaces) std::ranges::fill(values.values, std::byte{0});
  kernels::add_scaled(values.type, values.values, part_of(late_.correction, late_.elements).values, 1);
  convert_values(values.type, values.values, weights.type, weights.values);
}

// ---- Between calls -------------------------------------------------------------------------------------------------

GossipState Fragments::state() {
  GossipState state{.late = &late_};
  for (const Fragment& fragment : fragments_) {
    const std::string name = sentence("fragment.", state.fragments.size());
    const bool is_owed = &fragment == owed_;
    Plan& plan = *fragment.plan;
    state.fragments.push_back({fragment.range, &plan, is_owed ? &before_owed_.residual : nullptr});
    const std::span<Measured> measured(is_owed ? &before_owed_.measured : &plan.state().measured, 1);
    state.memory.push_back({name + ".density", Memory::Kind::tuning, std::as_writable_bytes(measured), 1});
    if (shrinks()) continue;  // The codecs begin anew in each team, on which the size of their memory may depend.
    if (const std::span<float> codec = plan.state().codec().state(); !codec.empty()) {
      const ElementRange share = plan.share().value_or(ElementRange{0, fragment.range.count});
      state.memory.push_back({name + ".codec",
                              Memory::Kind::warm_start,
                              std::as_writable_bytes(codec),
                              sizeof(float),
                              {fragment.range.offset + share.offset, share.count}});
    }
    state.add_warm_starts(name + ".isotropic", fragment.outer_step->isotropic_state());
  }
  state.add(common_);
  return state;
}

std::string Fragments::describe_algorithm() const {
  std::vector<std::string> named;
  std::string text;
  for (const Fragment& fragment : fragments_) {
    std::string words = fragment.outer_step->describe_algorithm();
    if (fragment.range.count == 0 || std::ranges::find(named, words) != named.end()) continue;
    text += sentence(text.empty() ? "" : "; ", "fragments take ", words);
    named.push_back(std::move(words));
  }
  return text;
}

void Fragments::add_residual(std::span<float> out, std::size_t first) const {
  for (const Fragment& fragment : fragments_) {
    const ElementRange part = fragment.range.within({first, out.size()});
    if (part.count == 0) continue;
    std::vector<float> residual(fragment.range.count);
    fragment.plan->residual_to_read().copy_to(residual);
    kernels::add(out.subspan(part.offset - first, part.count),
                 std::span(residual).subspan(part.offset - fragment.range.offset, part.count));
  }
}

}  // namespace gossamer
