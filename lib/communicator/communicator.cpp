#include "lib/communicator/communicator.hpp"

#include "lib/checkpoint/format.hpp"
#include "lib/checkpoint/load.hpp"
#include "lib/communicator/average/average.hpp"
#include "lib/communicator/steps/steps.hpp"
#include "lib/team/further_connections.hpp"

namespace gossamer {

bool is_of_another(const Failure& failure, int rank) noexcept {
  return failure.rank != rank && failure.status != Status::mismatch && failure.status != Status::timeout;
}

Communicator::Communicator(std::unique_ptr<Team> team)
    : team_(std::move(team)), registrar_(std::make_unique<Registrar>(*team_)) {}

Communicator::~Communicator() {
  stream_calls_.stop();
  const auto is_on_device = [](const TensorSlot* slot) { return slot->data.allocation().has_value(); };
  if (std::ranges::any_of(tensors_.registered(), is_on_device)) stream_calls_.await_calls_of_thread();
  for (TensorSlot* const slot : tensors_.registered()) slot->tensor->end_gossip();
  team_->disconnect();
}

bool Communicator::is_in_step() const noexcept {
  return steps_ != nullptr && steps_->in_step();
}

void Communicator::expect_no_step(std::string_view what) const {
  if (!is_in_step()) return;
  fail(Status::unsupported, what, " could not be made again after a death: in a step only all-reduces and mixes of ",
       "registered tensors are; call goss_step_end first");
}

void Communicator::expect_not_begun(std::string_view what) const {
  if (steps_ == nullptr || !steps_->has_begun()) return;
  fail(Status::argument, what, " comes before the first goss_step_begin: newcomers call it alone");
}

void Communicator::change_team(std::unique_ptr<Team> team, std::span<const CarriedTensor> carried) {
  const std::vector<TensorSlot*> slots = tensors_.registered();
  std::vector<Registration> wanted;
  for (const TensorSlot* const slot : slots) {
    wanted.push_back({slot->tensor->name(), slot->tensor->shape(), carried[wanted.size()].codec});
    wanted.back().is_carried = true;
    wanted.back().sums_exactly = slot->tensor->plan().sums_exactly();
    wanted.back().matrices = slot->tensor->plan().matrices();
    wanted.back().array = slot->array;
  }
  std::unique_ptr<Registrar> registrar;
  std::vector<std::unique_ptr<Tensor>> tensors;
  try {
    registrar = std::make_unique<Registrar>(*team);
    TeamCall call(*team, CallHeader::Kind::registration);
    // A rank may have destroyed a tensor earlier than the others. Calls would find that out, but shared memory would
    // not.
    tensors = registrar->make_tensors(call, wanted, team->host == nullptr);
  } catch (const Error&) {
    if (const std::optional<Failure> failure = team->failure(); failure && is_of_another(*failure, team->rank))
      fail(Status::peer, failure->sentence);
    throw;
  }
  for (std::size_t i = 0; i < slots.size(); ++i) restore_state(*tensors[i], carried[i].state, carried[i].common);

  static_cast<void>(team_->failure());  // A team that knows of its failure waits for nobody when it ends.
  for (TensorSlot* const slot : slots) stream_calls_.forget_plan(*slot);  // CUDA frees no memory while a stream waits.
  for (std::size_t i = 0; i < slots.size(); ++i) {
    slots[i]->tensor->end_gossip();
    const bool is_other_codec = carried[i].codec != slots[i]->tensor->plan().registered_codec();
    tensors_.replace(*slots[i], std::move(tensors[i]), is_other_codec ? "by the members" : "");
  }
  tensors_.remove_free(0);
  registrar_ = std::move(registrar);
  std::swap(team_, team);
  team->disconnect();  // Its threads must have ended before the new team's use the observations.
  team_->observations = team->observations;
  team_->observations->means = 0;  // as on a newcomer
  measured_links_.reset();
  history_.restart();
}

Reading Communicator::reading() const {
  const Observations& noted = *team_->observations;
  const Clock::time_point now = Clock::now();
  Reading reading = tensors_.reading();
  reading.seconds = Seconds(now.time_since_epoch()).count() - noted.probe_seconds;
  reading.blocked = noted.blocked.seconds(now) + noted.time.alone();
  reading.in_calls = noted.time.seconds();
  reading.unseen_waits = static_cast<double>(noted.unseen_waits);
  reading.tls = team_->tls_seconds->load(std::memory_order_relaxed);
  return reading;
}

void Communicator::note_unseen_wait() const noexcept {
  team_->engine->note_waits_outside();
  ++team_->observations->unseen_waits;
}

// ---- Tensors --------------------------------------------------------------------------------------------------------

TensorSlot& Communicator::create_tensor(Registration wanted) {
  TeamCall call(*team_, wanted.name);
  registrar_->take_name(wanted);  // The other ranks hear nothing of a name that is in use.
  return *add_tensors(registrar_->make_tensors(call, {&wanted, 1}), {&wanted, 1}).front();
}

std::vector<TensorSlot*> Communicator::create_tensors(CallHeader::Kind kind, std::span<Registration> wanted) {
  TeamCall call(*team_, kind);
  return add_tensors(registrar_->make_tensors(call, wanted), wanted);
}

std::vector<TensorSlot*> Communicator::create_tensors(std::span<Registration> wanted) {
  TeamCall call(*team_, wanted.front().name);
  return add_tensors(registrar_->make_tensors(call, wanted), wanted);
}

std::vector<TensorSlot*> Communicator::create_alone(std::span<Registration> wanted) {
  return add_tensors(registrar_->make_alone(wanted), wanted);
}

std::vector<TensorSlot*> Communicator::add_tensors(Registrar::Tensors tensors, std::span<Registration> wanted) {
  std::vector<TensorSlot*> slots;
  for (std::size_t i = 0; i < tensors.size(); ++i) {
    auto slot = std::make_unique<TensorSlot>(*this, std::move(tensors[i]));
    slot->codec = std::move(wanted[i].codec);
    slot->chosen = std::move(wanted[i].reason);
    slot->array = wanted[i].array;
    slots.push_back(&tensors_.add(std::move(slot)));
  }
  return slots;
}

void Communicator::destroy_tensor(TensorSlot& slot) {
  if (steps_ != nullptr) steps_->forget(slot);
  stream_calls_.forget(slot);
  if (slot.leader != nullptr) error_of([&] { collect(*slot.leader); });
  team_->engine->wait(slot.job);
  slot.job.task = Task();
  slot.tensor->end_gossip();
  registrar_->free_name(slot.tensor->name());
  if (slot.array) registrar_->free_buckets(*slot.array);
  // Failed calls of other tensors must end first, since they abort the work of NCCL for which freeing would wait.
  if (team_->engine->has_failed()) team_->engine->progress();
  dispose(tensors_.remove(slot));
}

void Communicator::dispose(std::unique_ptr<TensorSlot> slot) {
  const bool may_have_device_memory = slot->is_registered || slot->data.allocation();
  if (slot->data.allocation()) stream_calls_.await_calls_of_thread();
  if (may_have_device_memory) stream_calls_.while_idle([&] { slot.reset(); });
}

void Communicator::load(TensorSlot& slot, Bytes state) {
  tensors_.expect_idle(slot);
  std::unique_ptr<Tensor> anew = load_state(*slot.tensor, read_state(state, *slot.tensor), !slot.chosen.empty());
  if (anew) tensors_.replace(slot, std::move(anew), "by the run that saved its state");
}

Exchange Communicator::take_unregistered(const UnregisteredKind& kind) {
  constexpr std::size_t kKept = 8;  // So many free slots wait for a call that is like their last call.
  team_->expect_working();
  std::size_t others = 0;
  TensorSlot* slot = tensors_.take_free(kind, others);
  if (slot == nullptr) {
    const std::uint64_t known_codecs = codec_additions();
    auto made = std::make_unique<TensorSlot>(*this, registrar_->make_unregistered(kind));
    made->known_codecs = known_codecs;
    made->is_registered = false;
    made->codec = kind.codec;
    made->reduction = kind.reduction;
    slot = &tensors_.add(std::move(made));
  }
  if (others > kKept) {
    for (std::unique_ptr<TensorSlot>& oldest : tensors_.remove_free(kKept)) dispose(std::move(oldest));
  }
  return {*slot, {.number = registrar_->next_unregistered()}};
}

// ---- Calls on tensors -----------------------------------------------------------------------------------------------

Communicator::AtOnce Communicator::try_at_once(const Exchange& exchange) {
  TensorSlot& slot = exchange.slot;
  Plan& plan = slot.tensor->plan();
  const Config& config = team_->config;
  const bool is_plain = steps_ == nullptr && !team_->trace && !config.spreads_nonfinite && config.late == 0;
  if (!plan.sums_at_once() || !is_plain || slot.tensor->role().bucket) return AtOnce::not_begun;
  if (!slot.data.stays_on_host(exchange.request.data, slot.tensor->shape().bytes())) return AtOnce::not_begun;
  bool has_begun = false;
  const auto work = [&] {
    if (plan.try_at_once(exchange.request)) return true;
    has_begun = plan.has_begun();
    return false;
  };
  if (!tensors_.try_short_call(slot, [&] { return team_->engine->try_while_idle(work); }))
    return has_begun ? AtOnce::begun : AtOnce::not_begun;
  // Even a look at the clock in each step would slow such short calls down.
  constexpr std::uint64_t kStride = 16;
  const std::uint64_t step = tensors_.steps();
  if ((step < 4 * kStride || step % kStride == 0) && history_.is_due(step)) history_.note(reading());
  return AtOnce::made;
}

/// Returns the share of its steps that this rank has made, if period= ends the local steps with the slot's next mix.
std::optional<double> Communicator::read_period_clock(TensorSlot& slot) {
  const Config& config = team_->config;
  if (!config.period_seconds) return std::nullopt;
  const std::uint64_t call = slot.tensor->plan().progress().mixes;
  const bool catches_up = is_in_step() && steps_->rank() < 0;
  const double seconds_per_step = catches_up ? 0 : *config.period_seconds / static_cast<double>(config.every);
  return period_clock_.read(slot.period, Clock::now(), seconds_per_step, team_->gossip.next_due(call) - call);
}

bool Communicator::mix_is_due(TensorSlot& slot) {
  tensors_.expect_idle(slot);
  return read_period_clock(slot) || slot.tensor->mix_is_due();
}

Exchange Communicator::by_period_clock(Exchange mix) {
  Tensor& tensor = *mix.slot.tensor;
  tensors_.expect_idle(mix.slot);
  const std::optional<double> share_made = read_period_clock(mix.slot);
  period_clock_.count(mix.slot.period);
  if (!tensor.next_mix_flushes()) mix.share_made = share_made;
  if (mix.share_made) tensor.skip_to_due(*mix.share_made);
  mix.slot.ends_period = tensor.mix_is_due();
  const bool is_own_step = mix.slot.ends_period && !tensor.next_mix_flushes() && !(is_in_step() && steps_->rank() < 0);
  if (is_own_step && period_clock_.is_too_short(mix.share_made.value_or(1))) {
    const Config& config = team_->config;
    team_->log.warn("under period=", *config.period_seconds,
                    " this rank makes less than a fifth of its steps. If all ranks ",
                    "say so, set period= to the seconds in which the fastest rank makes ", config.every, " steps");
  }
  return mix;
}

void Communicator::post(const Exchange& exchange, Form form) {
  const auto hand_over = [&](const Exchange& call) {
    if (steps_ == nullptr) return start(call, form);
    if (steps_->in_step()) return steps_->post(call, form);
    steps_->note_exchange_between_steps(call.slot);
    start(call, form);
  };
  exchange.is_mix && team_->config.period_seconds ? hand_over(by_period_clock(exchange)) : hand_over(exchange);
}

void Communicator::post(const AverageList& list, Form form) {
  if (steps_ == nullptr) return start(list, form);
  if (steps_->in_step()) return steps_->post(list, form);
  for (const AverageList::Entry& entry : list.entries) steps_->note_exchange_between_steps(*entry.slot);
  start(list, form);
}

void Communicator::wait(TensorSlot& slot, ProgramStream* stream) {
  is_in_step() ? steps_->collect(slot, stream) : collect(slot, stream);
}

void Communicator::start(const Exchange& exchange, Form form) {
  TensorSlot& slot = exchange.slot;
  Tensor& tensor = *slot.tensor;
  if (exchange.is_mix) {
    tensors_.expect_idle(slot);
    tensor.prepare_gossip();
    connect_to_mix(*team_);
    if (exchange.share_made) tensor.skip_to_due(*exchange.share_made);  // A new team has the count from before.
    // A member may count its local steps while the team waits to be replaced.
    if (steps_ == nullptr || tensor.mix_is_due()) team_->expect_working();
    return submit(slot, "gossip", form, [&] {
      CallData model = slot.open(exchange.request.data);
      if (!model.refusal) model.mode = exchange.is_deferred ? MixMode::deferred : slot.mix_mode;
      return tensor.mix(model);
    });
  }
  start(slot, "all-reduce", form, [&] {
    tensor.wait_for_exchange();
    SumRequest request = exchange.request;
    slot.open(request, order_of(form));
    Task call = tensor.all_reduce(request);
    if (!team_->config.spreads_nonfinite) return call;
    return slot.spread_nonfinite({request.data, tensor.shape().bytes()}, std::move(call));
  });
}

void Communicator::start(const AverageList& list, Form form) {
  TensorSlot& leader = *list.entries.front().slot;
  if (!leader.average) leader.average = std::make_unique<Average>(*this);
  start(leader, "average", form, [&] { return leader.average->start(list); });
}

bool Communicator::poll(TensorSlot& slot) {
  if (slot.job.done.load(std::memory_order_acquire)) return true;
  note_unseen_wait();
  team_->engine->progress();
  return slot.job.done.load(std::memory_order_acquire);
}

/// The thread that has started the call may go on while another thread waits, as it does under PyTorch's DDP.
void Communicator::await(TensorSlot& slot) {
  if (slot.job.done.load(std::memory_order_acquire)) return;
  if (slot.starter != std::this_thread::get_id()) ++team_->observations->unseen_waits;
  const TimeBlocked::Span blocked(team_->observations->blocked);
  team_->engine->wait(slot.job);
}

void Communicator::collect(TensorSlot& slot, ProgramStream* stream) {
  await(slot);
  slot.job.task = Task();
  team_->log_survived_failures();
  if (std::exchange(slot.ends_period, false)) period_clock_.restart(Clock::now());
  std::optional<Error> error;
  const Status status = slot.job.status;
  if (status != Status::ok) error.emplace(status, slot.job.sentence);
  const auto end_call = [&, operation = slot.operation, started = slot.started](TensorSlot& each) {
    if (team_->trace) team_->trace->call(operation, each.tensor->plan().call(), started);
    if (std::optional<Error> failure = error_of([&] { each.close(status, stream); })) error = std::move(failure);
    each.operation = operation;
    tensors_.end_call(each);
  };
  if (slot.leader == &slot) slot.average->end(end_call);
  end_call(slot);
  if (history_.is_due(tensors_.steps())) history_.note(reading());
  if (error) throw Error(*error);
}

}  // namespace gossamer
