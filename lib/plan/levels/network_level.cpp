#include "lib/plan/levels/network_level.hpp"

#include "compress/kernels/kernels.hpp"
#include "lib/collectives/piggyback.hpp"
#include "lib/device/program_stream.hpp"
#include "lib/plan/device/device_sum.hpp"

namespace gossamer {
namespace {

std::size_t most_shown(const NetworkLevel::Setup& setup) noexcept {
  const int ranks = setup.ranks.team.size;
  return setup.unregistered != nullptr ? UnregisteredCalls::shown_bytes(ranks) : most_record_bytes(ranks);
}

Reduction reduction_of(const NetworkLevel::Setup& setup) noexcept {
  return setup.unregistered != nullptr ? setup.unregistered->reduction() : Reduction::sum;
}

/// The messages of the headers can sum so many bytes, which may be none.
std::size_t most_piggyback_bytes(const NetworkLevel::Setup& setup) {
  const Team& team = setup.ranks.team;
  const bool is_far = team.shortcuts.most_payload_bytes() > 0;
  if (setup.board != nullptr || !setup.ranks.are_all() || is_far) return 0;
  if (!Piggyback::suits(team.shortcuts.for_records(team.dimensions))) return 0;
  if (reduction_of(setup) == Reduction::bucket) return limits::kMostPiggybackBytesOfBucket;
  const std::string transport = Spec::parse(team.config.transport).name;
  const bool is_shared = (transport == "auto" || transport == "ucx") && are_on_one_host(team.places);
  if (is_shared) return limits::kMostPiggybackBytesOnOneHost;
  return team.size == 2 && team.has_tcp_between_hosts() ? limits::kMaxSwappedBytes : limits::kMostNearBytes;
}

/// Values in a tensor's records need a piggyback only to be summed without a job.
bool may_sum_records_at_once(const NetworkLevel::Setup& setup, const std::vector<RankDimension>& dimensions) {
  const Team& team = setup.ranks.team;
  if (setup.unregistered != nullptr || setup.algorithm != Algorithm::gathered || setup.shape.count() == 0) return false;
  // A topology's own dimensions may cross hosts last, where a piggyback has the most records.
  const bool has_cheap_order = dimensions.size() == 1 || &dimensions != &team.dimensions;
  const bool has_cheap_copies =
      dimensions.size() == 1 || setup.shape.bytes() * ranks_of(dimensions) <= limits::kMaxRelayedBytes;
  return has_cheap_order && has_cheap_copies && !merges_records(ranks_of(dimensions)) && !team.config.survives &&
         !team.config.shrinks;
}

/// Returns null if the headers travel alone. Any call without a tensor may meet a call whose sum rides.
std::unique_ptr<Piggyback> make_piggyback(const NetworkLevel::Setup& setup) {
  const Team& team = setup.ranks.team;
  const std::vector<RankDimension>& dimensions = team.shortcuts.for_records(team.dimensions);
  const bool has_tensor = setup.unregistered == nullptr;
  const bool own_sum_rides = setup.algorithm == Algorithm::piggyback;
  const bool is_in_records = may_sum_records_at_once(setup, dimensions);
  if (!own_sum_rides && ((has_tensor && !is_in_records) || most_piggyback_bytes(setup) == 0)) return nullptr;
  const std::size_t own = own_sum_rides ? setup.shape.bytes() : 0;
  const HeaderExchange::Extras longest =
      is_in_records ? HeaderExchange::Extras{.shown_bytes = setup.shape.bytes()}
                    : HeaderExchange::Extras{true, UnregisteredCalls::shown_bytes(team.size), true};
  const Piggyback::Sizes sizes{longest.record_bytes(merges_records(ranks_of(dimensions))), own,
                               has_tensor ? own : limits::kMostPiggybackBytesOfBucket, !has_tensor};
  return std::make_unique<Piggyback>(*team.engine, dimensions, sizes);
}

}  // namespace

RandomStreams::RandomStreams(const Team& team, std::string_view name, int ranks) noexcept
    : seed_(fnv1a(reinterpret_cast<const char*>(&team.config.seed), sizeof team.config.seed,
                  fnv1a(name.data(), name.size()))),
      own_(static_cast<std::uint32_t>(team.rank) + 1),
      ranks_(ranks) {}

SumFacts NetworkLevel::Setup::facts(TensorCodec& of_sum) const {
  SumFacts facts = SumParts{ranks, board, shape}.facts(&of_sum);
  facts.is_combination = is_exact(reduction_of(*this));
  facts.has_tensor = unregistered == nullptr;
  if (ranks.are_all()) facts.record_bytes = most_shown(*this);
  facts.piggyback_bytes = most_piggyback_bytes(*this);
  return facts;
}

// A level above has divided exact values by its own ranks already. For a lossy codec that level hands on plain sums, so
// that residuals always have the unit of the ranks' values.
NetworkLevel::NetworkLevel(Call& call, TensorState& state, Setup setup)
    : call_(call),
      state_(state),
      setup_(std::move(setup)),
      piggyback_(make_piggyback(setup_)),
      sum_(make_summation(setup_.algorithm, {setup_.ranks, setup_.board, setup_.shape, &state, piggyback_.get(),
                                             reduction_of(setup_), setup_.codec})),
      headers_(setup_.ranks.team, setup_.board,
               {.measures = sum_->chooses(),
                .shown_bytes = setup_.unregistered != nullptr ? most_shown(setup_) : sum_->shown_bytes(),
                .has_note = setup_.unregistered != nullptr,
                .dtype = setup_.shape.dtype},
               piggyback_.get()),
      mean_(1.0 / (exact() ? setup_.ranks.size() : setup_.ranks.team.size)) {
  if (!exact()) return;
  setup_.dense_calls = 0;
  setup_.sums_exactly = false;
}

NetworkLevel::~NetworkLevel() = default;

/// Whether a call without a tensor needs the board for more than its headers.
bool NetworkLevel::sums_on_board() const noexcept {
  return setup_.unregistered != nullptr && setup_.board != nullptr && setup_.algorithm != Algorithm::combination &&
         setup_.algorithm != Algorithm::linear && setup_.algorithm != Algorithm::stepwise;
}

// ---- An all-reduce --------------------------------------------------------------------------------------------------

Task NetworkLevel::all_reduce(SumRequest request, CallHeader header) {
  std::byte* const data = request.data;
  if (request.device) {
    return_lent_residual();
    header.is_finite = request.device->is_finite;
  } else if (!exact()) {
    return_residual();
    // A linear codec passes over the whole tensor next, and gains more from the cache than from a batch.
    co_await call_.compute(state_.codec().linear() != nullptr ? 0 : setup_.shape.count(), [&] {
      const Stopwatch watch(call_.time.encode);
      if (request.is_agreed) return sum_->take_finite(data);
      header.is_finite = sum_->can_take(data);
    });
  }
  Summation& sum = next_sum(header.op);
  if (!request.device) co_await sum.prepare(call_, data);
  const double mean = is_mean(header.op) ? mean_ : 1.0;
  if (request.is_agreed && !needs_records()) {
    ++state_.progress.calls;
    call_.all_joined();
  } else if (call_.engine.schedule().is_far() && &sum == sum_.get() && can_speculate()) {
    bool summed = false;
    co_await compare_while_summing(request, header, mean, summed);
    if (summed) co_return;
  } else {
    co_await compare(header, data);
  }
  const SumContext context = sum_context(header.op, request.transcript);
  if (request.device) {
    co_await device_sum_->run(call_, data, static_cast<float>(mean), context.step);
    co_return;
  }
  co_await sum.run(call_, data, mean, context);
  if (&sum != sum_.get() && ++state_.progress.dense >= setup_.dense_calls &&
      !(setup_.sums_exactly && header.op != Op::mean_of_models))
    uncompressed_.reset();
}

bool NetworkLevel::sums_at_once() const noexcept {
  if (!piggyback_ || merges_records(static_cast<std::size_t>(setup_.ranks.size()))) return false;
  return setup_.algorithm == Algorithm::gathered ||
         (setup_.algorithm == Algorithm::piggyback && !piggyback_->halves(setup_.shape.bytes()));
}

bool NetworkLevel::try_at_once(const CallHeader& header, MutableBytes data, double mean, bool& is_finite) {
  if (setup_.algorithm == Algorithm::gathered) {
    if (!headers_.try_at_once(call_, header, data)) return false;
    is_finite = kernels::sum(setup_.shape.dtype, headers_.shown(), mean, data, nullptr);
    return true;
  }
  piggyback_->load(setup_.shape.dtype, data);
  if (!headers_.try_at_once(call_, header, {})) return false;
  piggyback_->finish(call_, data, mean).run();
  is_finite = piggyback_->is_finite(data);
  return true;
}

Task NetworkLevel::compare(CallHeader header, const std::byte* data) {
  co_await exchange_headers(header, data);
  follow_headers(header);
  if (data != nullptr && sum_->shown_bytes() > 0) sum_->take_shown(headers_.shown());
  if (setup_.unregistered != nullptr && !sums_on_board()) setup_.unregistered->pass_turn();
}

Task NetworkLevel::exchange_headers(const CallHeader& header, const std::byte* data) {
  ++state_.progress.calls;
  return headers_.run(call_, header, state_.measured, {data, data == nullptr ? 0 : sum_->shown_bytes()});
}

/// Whether the exchange of headers does a part of the sum's work.
bool NetworkLevel::needs_records() const noexcept {
  return setup_.board != nullptr || piggyback_ != nullptr || sum_->chooses() || sum_->shown_bytes() > 0;
}

/// Does what the headers of the other ranks ask for.
void NetworkLevel::follow_headers(const CallHeader& mine) {
  if (mine.kind == CallHeader::Kind::all_reduce) state_.mark_told(headers_.any_resets_codec());
  if (sum_->chooses()) sum_->choose(headers_.summary().all_measured());
}

Summation& NetworkLevel::next_sum(Op op) {
  const bool is_for_codec = op == Op::mean_of_changes || (op != Op::mean_of_models && !setup_.sums_exactly);
  if (state_.progress.dense >= setup_.dense_calls && is_for_codec) return *sum_;
  if (!uncompressed_) uncompressed_ = make_summation({setup_.ranks, setup_.board, setup_.shape});
  return *uncompressed_;
}

/// The codec does not count uncompressed calls, which would use up its warm-up. An outer step's momentum overshoots on
/// changes that come late, so those get their whole residual.
SumContext NetworkLevel::sum_context(Op op, SumTranscript* transcript) const noexcept {
  StepContext step = setup_.random.at(state_.progress.calls - state_.progress.dense);
  if (op != Op::mean_of_changes) step.feedback = state_.codec().feedback();
  return {step, transcript};
}

// ---- Between far hosts, a call that is like the last call sums while the ranks compare their headers ----------------

/// Returns whether the sums can be undone. The answer is the same on all ranks.
bool NetworkLevel::can_speculate() const noexcept {
  const SumRanks& ranks = setup_.ranks;
  const bool by_messages = ranks.are_all() && !ranks.dimensions.empty() && !ranks.team.sums_by_nccl();
  // A codec's state does not say whether second moments have been given.
  return by_messages && setup_.unregistered == nullptr && !needs_records() &&
         dynamic_cast<TakesSecondMoments*>(&state_.codec()) == nullptr;
}

/// Each rank decides for itself. All ranks that speculate make the same sum, namely the sum that follows their last.
bool NetworkLevel::speculates(const CallHeader& mine) const noexcept {
  const bool as_last_time =
      last_sum_ && last_sum_->op == mine.op && last_sum_->flushes == mine.flushes && last_sum_->step + 1 == mine.step;
  const bool has_news = !mine.is_finite || mine.refusal != 0 || mine.has_other_owner || mine.resets_codec;
  return as_last_time && !has_news;
}

/// Sets `summed` if the sum has been made meanwhile. If the headers call a speculative sum off, all ranks make that sum
/// to its end, so that none of its messages is left. Then they undo the sum.
Task NetworkLevel::compare_while_summing(const SumRequest& request, CallHeader mine, double mean, bool& summed) {
  std::byte* const data = request.data;
  Schedule& schedule = call_.engine.schedule();
  const Bytes input(data, setup_.shape.bytes());
  const std::size_t bytes = input.size() + (state_.residual.size() + state_.codec().state().size()) * sizeof(float);
  mine.is_speculative = speculates(mine) && !request.device && schedule.may_copy(bytes);
  Snapshot own = mine.is_speculative && request.snapshot == nullptr ? state_.snapshot(input) : Snapshot();
  last_sum_.reset();
  Task comparison = exchange_headers(mine, nullptr);
  Task sum = mine.is_speculative ? sum_->run(call_, data, mean, sum_context(mine.op, request.transcript)) : Task();
  if (mine.is_speculative) schedule.add_copy(bytes);
  comparison.start();
  sum.start();
  std::exception_ptr error;
  bool all_go_on = true;
  try {
    co_await comparison.joined();
  } catch (const Error& failure) {
    error = std::current_exception();
    all_go_on = is_about_data(failure);
    if (!all_go_on) call_.engine.tell_others(failure.status(), failure.what());  // That ends the sum.
  } catch (...) {
    error = std::current_exception();
    all_go_on = false;
    call_.engine.tell_others_of_exception();
  }
  if (mine.is_speculative) schedule.remove_copy(bytes);
  const Snapshot& before = request.snapshot != nullptr ? *request.snapshot : own;
  const bool called_off = error || headers_.any_resets_codec();
  if (called_off && mine.is_speculative) co_await undo(sum, before, data);
  own = Snapshot();
  const auto is_speculative = [](const CallHeader& theirs) { return theirs.is_speculative; };
  if (called_off && !mine.is_speculative && all_go_on && headers_.any(is_speculative)) co_await join_with_zeros(mean);
  if (error) std::rethrow_exception(error);
  follow_headers(mine);
  last_sum_ = mine;
  summed = mine.is_speculative && !called_off;
  if (summed) co_await sum.joined();
  if (called_off && !request.device) static_cast<void>(sum_->can_take(data));  // A sum uses up these findings.
}

/// Adds zeros to the sum that other ranks have begun.
Task NetworkLevel::join_with_zeros(double mean) {
  MessageVector<> zeros(setup_.shape.bytes(), call_.engine.memory());
  const Snapshot before = state_.snapshot({});
  static_cast<void>(sum_->can_take(zeros.data()));
  Task sum = sum_->run(call_, zeros.data(), mean, sum_context(Op::sum, nullptr));
  sum.start();
  co_await undo(sum, before, zeros.data());
}

/// Waits for a started sum, and restores the snapshot. Throws the sum's failure, unless that is about its values.
Task NetworkLevel::undo(Task& sum, const Snapshot& before, std::byte* data) {
  std::exception_ptr failure;
  try {
    co_await sum.joined();
  } catch (const Error& error) {
    if (error.status() != Status::numeric) failure = std::current_exception();
  } catch (...) {
    failure = std::current_exception();
  }
  state_.restore(before, data);
  if (failure) std::rethrow_exception(failure);
}

// ---- Data in device memory ------------------------------------------------------------------------------------------

bool NetworkLevel::prepare_device(const DeviceAllocation& place) {
  const Team& team = setup_.ranks.team;
  const Algorithm algorithm = setup_.algorithm;
  if (algorithm == Algorithm::shared_memory || algorithm == Algorithm::host_codec || sums_on_board()) {
    team.warn_of_shared_memory(call_.name(), setup_.shape.count());
    return false;
  }
  const bool has_kernels =
      algorithm == Algorithm::pipeline || algorithm == Algorithm::stepwise || algorithm == Algorithm::linear;
  if (!has_kernels || failed_place_) return false;
  return_lent_residual();
  if (const std::string_view obstacle = DeviceSum::obstacle(setup_.shape, state_); !obstacle.empty()) {
    if (team.rank == 0) team.warn_of_copy(call_.name(), setup_.shape.count(), obstacle);
    return false;
  }
  try {
    if (device_sum_ && !device_sum_->place().shares_context(place)) {
      return_residual();
      device_sum_.reset();
    }
    if (!device_sum_) device_sum_ = std::make_unique<DeviceSum>(setup_.ranks, setup_.shape, state_, place);
  } catch (const Error& error) {
    give_up_device(place, error);
  }
  return !failed_place_;
}

void NetworkLevel::give_up_device(const DeviceAllocation& place, const Error& cause) {
  constexpr int kCallsBetweenTrials = 8;
  failed_place_ = place;
  calls_until_trial_ = kCallsBetweenTrials;
  setup_.ranks.team.warn_of_copy(call_.name(), SIZE_MAX, cause.what());
}

void NetworkLevel::try_device_again() {
  if (!failed_place_ || StreamGate::any_is_closed() || --calls_until_trial_ > 0) return;
  const DeviceAllocation place = *failed_place_;
  failed_place_.reset();
  prepare_device(place);
}

std::optional<DeviceData> NetworkLevel::look_on_device(const std::byte* data, const DeviceAllocation& place) {
  if (setup_.sums_exactly || state_.progress.dense < setup_.dense_calls || !prepare_device(place)) return std::nullopt;
  try {
    return DeviceData{device_sum_->can_take(data)};
  } catch (const Error& error) {
    give_up_device(place, error);
    return std::nullopt;
  }
}

// ---- Where the residual is ------------------------------------------------------------------------------------------

void NetworkLevel::lend_residual(const std::shared_ptr<void>& owner, float* place) {
  if (lent_residual_.get() == place) return;
  return_residual();
  std::ranges::copy(state_.residual, place);
  lent_residual_ = {owner, place};
}

void NetworkLevel::return_lent_residual() noexcept {
  if (const std::shared_ptr<float> lent = std::move(lent_residual_))
    std::copy_n(lent.get(), state_.residual.size(), state_.residual.begin());
}

void NetworkLevel::return_residual() {
  return_lent_residual();
  if (device_sum_) device_sum_->return_residual();
}

void NetworkLevel::mirror_residual() {
  return_lent_residual();
  if (device_sum_) device_sum_->mirror_residual();
}

std::size_t NetworkLevel::memory_bytes() const noexcept {
  const bool has_only_records = piggyback_ && setup_.algorithm == Algorithm::gathered;
  return sum_->memory_bytes() + (has_only_records ? piggyback_->memory_bytes() : 0) +
         (device_sum_ ? device_sum_->memory_bytes() : 0) + (uncompressed_ ? uncompressed_->memory_bytes() : 0);
}

}  // namespace gossamer
