#include "lib/tensor/fragments.hpp"

#include <algorithm>
#include <utility>

#include "lib/tensor/convert.hpp"

namespace gossamer {
namespace {

/// Waits for the exchange that is under way, if any is.
Task arrive(CoroutineHome& /*home*/, std::optional<Task>& under_way) {
  if (!under_way) co_return;
  co_await under_way->joined();
  under_way.reset();
}

bool is_cut_between_blocks(const Plan& plan, const OuterRule& rule) noexcept {
  return rule.is_isotropic && !plan.matrices().empty();
}

std::vector<Gains::Arrays> arrays_of_fragments(const Plan& plan, const OuterRule& rule) {
  const std::size_t count = plan.team().gossip.fragments;
  const Shape shape{CommonModel::precision_for(plan.shape().dtype), plan.shape().dims};
  const std::vector<ElementRange> between_blocks = plan.matrices().cut(count);
  std::vector<Gains::Arrays> arrays(count);
  for (std::size_t i = 0; i < count; ++i) {
    const ElementRange range = is_cut_between_blocks(plan, rule) ? between_blocks[i] : share_range(shape, count, i);
    arrays[i] = plan.matrices().arrays_in(range);
  }
  return arrays;
}

}  // namespace

// The states of fragments have a momentum under outer=none, too.
Fragments::Fragments(Plan& plan, const OuterRule& rule)
    : plan_(plan), common_(plan.shape(), rule, arrays_of_fragments(plan, rule)) {
  is_cut_between_blocks(plan, rule) ? cut_between_blocks() : cut_evenly();
  std::size_t longest = 0;
  for (Fragment& fragment : fragments_) {
    if (rule.is_adaptive && fragment.range.count > 0) {
      fragment.own_moves = std::make_unique<OwnMovesSum>(*fragment.plan, common_, fragment.range);
      memory_bytes_ += fragment.own_moves->memory_bytes();
    }
    longest = std::max<std::size_t>(longest, fragment.range.count);
    memory_bytes_ += fragment.plan->memory_bytes() + (fragment.isotropic ? fragment.isotropic->memory_bytes() : 0);
  }
  values_.resize(longest * size_of(common_.precision()) / sizeof(float));
  if (plan.team().gossip.late > 0) correction_.resize(values_.size());
  if (plan.team().gossip.late > 0 && shrinks()) before_owed_.reserve(longest + sizeof(Measured) / sizeof(float));
  memory_bytes_ +=
      common_.memory_bytes() + (values_.size() + correction_.size() + before_owed_.capacity()) * sizeof(float);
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
    fragments_.push_back({share_range(shape, count, i), std::make_unique<Plan>(plan_.team(), std::move(spec))});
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
    Fragment& made = fragments_.emplace_back(Fragment{range, std::make_unique<Plan>(plan_.team(), std::move(spec))});
    if (!matrices.empty()) made.isotropic = std::make_unique<IsotropicMean>(*made.plan);
  }
}

std::string Fragments::name_of(const std::string& model, std::size_t fragment) {
  return sentence(model, ", fragment ", fragment);
}

MutableBytes Fragments::part_of(std::byte* data, const Fragment& fragment) const noexcept {
  const std::size_t each = size_of(plan_.shape().dtype);
  return {data + fragment.range.offset * each, fragment.range.count * each};
}

CommonModel::Part Fragments::part_of(std::vector<float>& memory, const Fragment& fragment) const noexcept {
  const DType type = common_.precision();
  return {type, std::as_writable_bytes(std::span(memory)).first(fragment.range.count * size_of(type)),
          fragment.range.offset};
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

/// Fills values_, and gives the exchange the number by which the ranks compare it and draw its random numbers.
void Fragments::prepare(Call& call, const Fragment& fragment, DType type, Bytes model) {
  const Stopwatch watch(call.time.encode);
  const CommonModel::Part values = part_of(values_, fragment);
  common_.is_known() ? common_.find_moves(type, model, values)
                     : convert_values(type, model, values.type, values.values);
  fragment.plan->progress() = {.calls = plan_.progress().rounds++};
}

/// After prepare(): replaces values_ by m. The first exchange is the uncompressed mean of the models. `own_steps`
/// is the number of steps since the fragment's last exchange.
Task Fragments::average(const Fragment& fragment, Step step, double own_steps, const DataRefusal& refusal) {
  Plan& part = *fragment.plan;
  const Op uncompressed = part.exact() ? Op::mean : Op::mean_of_models;
  const SumRequest request{.data = part_of(values_, fragment).values.data(),
                           .op = common_.is_known() ? Op::mean_of_changes : uncompressed,
                           .flushes = step == Step::flush,
                           .refusal = refusal,
                           .transcript = journal_.next_transcript()};
  if (step != Step::outer || !common_.is_known()) return part.all_reduce(request);
  if (fragment.isotropic) part.call().begin("all-reduce", part.next_tag());
  Task mean = fragment.isotropic ? part.counted(fragment.isotropic->run(request), refusal) : part.all_reduce(request);
  if (!fragment.own_moves) return mean;
  return fragment.own_moves->run_after(std::move(mean), part_of(values_, fragment), own_steps);
}

/// After average(): moves the common model by m.
void Fragments::take_result(const Fragment& fragment, Step step) {
  const CommonModel::Part result = part_of(values_, fragment);
  if (!common_.is_known()) return journal_.move(std::nullopt, result, *fragment.plan);
  const bool adapts = fragment.own_moves && step == Step::outer;
  journal_.move(step, result, *fragment.plan, adapts ? &fragment.own_moves->result() : nullptr);
}

Task Fragments::exchange_now(Call& call, const CallData& model, std::span<const Fragment> fragments, MixStep mix) {
  const Step step = mix.flushes ? Step::flush : Step::outer;
  for (const Fragment& fragment : fragments) {
    prepare(call, fragment, plan_.shape().dtype, part_of(model.data, fragment));
    co_await average(fragment, step, plan_.team().gossip.own_steps(mix), model.refusal);
    take_result(fragment, step);
    call.add(fragment.plan->call());
    common_.get({plan_.shape().dtype, part_of(model.data, fragment), fragment.range.offset});
  }
  common_.mark_known();
}

// ---- Late results --------------------------------------------------------------------------------------------------

const Fragments::Fragment* Fragments::late_fragment() const noexcept {
  const std::optional<std::size_t> number = late_.fragment(fragments_.size());
  return number && !correction_.empty() ? &fragments_[*number] : nullptr;
}

void Fragments::begin(Call& call, const CallData& model, const Fragment& fragment) {
  const DType type = plan_.shape().dtype;
  const Bytes values = part_of(model.data, fragment);
  prepare(call, fragment, type, values);
  if (!model.refusal) convert_values(type, values, common_.precision(), part_of(correction_, fragment).values);
  start(fragment, model.refusal);
}

/// The exchange has the number that it had at first, so that the same ranks get the same bits again.
void Fragments::begin_again(Call& call, const CallData& model, const Fragment& fragment) {
  const bool has_sent_model = std::exchange(late_, {}).stage() == Stage::owed;
  --plan_.progress().rounds;
  if (!has_sent_model) return begin(call, model, fragment);
  prepare(call, fragment, common_.precision(), part_of(correction_, fragment).values);
  start(fragment, model.refusal);
}

std::optional<std::uint64_t> Fragments::owed() const noexcept {
  const Fragment* const fragment = late_fragment();
  return fragment == nullptr || late_.stage() == Stage::arrived ? std::nullopt : std::optional(number_of(*fragment));
}

void Fragments::owe_as_newcomer(std::optional<std::uint64_t> fragment) noexcept {
  has_applied_ = false;
  late_ = fragment && *fragment < fragments_.size() ? LateResult(Stage::owed_by_newcomer, *fragment) : LateResult();
}

void Fragments::start(const Fragment& fragment, const DataRefusal& refusal) {
  if (shrinks() && !refusal) {  // A refused exchange fails on all ranks, and changes nothing.
    before_owed_.clear();
    for (const std::span<float> each : state_of(fragment))
      before_owed_.insert(before_owed_.end(), each.begin(), each.end());
    owed_ = &fragment;
    late_ = {Stage::owed, number_of(fragment)};
  }
  uncounted_ = &fragment.plan->call();
  const double own_steps = share_made_ * static_cast<double>(plan_.team().gossip.every);
  under_way_.emplace(exchange_late(fragment, refusal, own_steps)).start();
}

/// Moves the common model by m, and turns x' into the correction.
void Fragments::take_late(const Fragment& fragment) {
  const CommonModel::Part values = part_of(values_, fragment);
  const CommonModel::Part correction = part_of(correction_, fragment);
  take_result(fragment, Step::outer);
  common_.get(values);
  kernels::add_scaled(values.type, values.values, correction.values, -1);
  kernels::copy(values.values, correction.values.data());
  late_ = {Stage::arrived, number_of(fragment)};
}

/// Outlives the call that starts it, so no job of the engine sees its failure.
Task Fragments::exchange_late(const Fragment& fragment, DataRefusal refusal, double own_steps) {
  Engine& engine = *plan_.team().engine;
  engine.hold();
  try {
    co_await average(fragment, Step::outer, own_steps, refusal);
    if (!shrinks()) take_late(fragment);
  } catch (const Error& error) {
    failure_ = std::current_exception();
    if (!is_about_data(error)) engine.tell_others(error.status(), error.what());
  } catch (...) {
    failure_ = std::current_exception();
    engine.tell_others(Status::memory, "out of memory");
  }
  engine.release();
}

void Fragments::wait() {
  const std::lock_guard lock(waiting_);
  if (!under_way_) return;
  const TimeBlocked::Span blocked(plan_.team().observations->blocked);
  // Not in home_, where the driving thread may be making frames.
  CoroutineHome home;
  plan_.team().engine->run(home, arrive(home, under_way_));
}

/// If there is anything to apply. What a failed exchange should have carried is still part of x − a.
Task Fragments::apply(Call& call, const CallData& model) {
  if (owed() && owed_ == nullptr) begin_again(call, model, *late_fragment());
  co_await arrive(call, under_way_);
  if (uncounted_ != nullptr) call.add(*std::exchange(uncounted_, nullptr));
  const Fragment* const begun = std::exchange(owed_, nullptr);
  if (begun != nullptr) late_ = {};
  if (failure_) std::rethrow_exception(std::exchange(failure_, nullptr));
  const Stopwatch watch(call.time.decode);
  if (begun != nullptr) take_late(*begun);
  if (model.refusal) co_return;  // The data are not the model, so a later call applies the correction.
  const Fragment* const arrived = late_fragment();
  if (std::exchange(late_, {}).stage() != Stage::arrived || arrived == nullptr) co_return;
  const Fragment& fragment = *arrived;
  const CommonModel::Part values = part_of(values_, fragment);
  convert_values(plan_.shape().dtype, part_of(model.data, fragment), values.type, values.values);
  kernels::add_scaled(values.type, values.values, part_of(correction_, fragment).values, 1);
  convert_values(values.type, values.values, plan_.shape().dtype, part_of(model.data, fragment));
}

// ---- State ---------------------------------------------------------------------------------------------------------

/// Under on_failure=shrink the codecs begin anew in each team, since the size of their memory may depend on the team.
std::vector<std::span<float>> Fragments::state_of(const Fragment& fragment) const {
  TensorState& state = fragment.plan->state();
  const std::span<float> measured(reinterpret_cast<float*>(&state.measured), sizeof(Measured) / sizeof(float));
  if (shrinks()) return {state.residual, measured};
  std::vector<std::span<float>> all = {state.residual, state.codec().state(), measured};
  if (fragment.isotropic) std::ranges::copy(fragment.isotropic->state(), std::back_inserter(all));
  return all;
}

std::vector<std::span<float>> Fragments::state_without(const Fragment* owed) {
  std::vector<std::span<float>> all;
  for (const Fragment& fragment : fragments_) {
    if (&fragment == owed) {
      all.emplace_back(before_owed_);
    } else {
      std::ranges::copy(state_of(fragment), std::back_inserter(all));
    }
  }
  all.insert(all.end(), {correction_, late_.state(), common_.state()});
  return all;
}

std::vector<std::span<float>> Fragments::state() {
  return state_without(nullptr);
}

bool Fragments::has_codec_memory() const {
  return !shrinks() && std::ranges::any_of(fragments_, [](const Fragment& each) {
    return !each.plan->state().codec().state().empty() || (each.isotropic && !each.isotropic->state().empty());
  });
}

void Fragments::add_residual(std::span<float> out, std::size_t first) const {
  for (const Fragment& fragment : fragments_) {
    const std::vector<float>& residual = fragment.plan->state().residual;
    const std::size_t offset = fragment.range.offset + fragment.plan->share().value_or(ElementRange()).offset;
    const std::size_t end = std::min(offset + residual.size(), first + out.size());
    for (std::size_t i = std::max(offset, first); i < end; ++i) out[i - first] += residual[i - offset];
  }
}

}  // namespace gossamer
