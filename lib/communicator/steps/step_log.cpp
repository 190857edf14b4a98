#include "lib/communicator/steps/step_log.hpp"

#include <algorithm>
#include <set>

#include "base/checksum.hpp"
#include "lib/checkpoint/save.hpp"
#include "lib/communicator/average/average.hpp"
#include "lib/outer/fragments.hpp"
#include "lib/plan/convert.hpp"
#include "lib/tensor/state_part.hpp"

namespace gossamer {
namespace {

/// What a mix has done to its tensor's state.
struct MixResult {
  std::uint64_t mixes = 0;
  Blob journal{};  // It is empty if the tensor has no journal. Otherwise it stands for the values.
  std::optional<std::uint64_t> owed{};
};
auto fields(MixResult& result) {
  return std::tie(result.mixes, result.journal, result.owed);
}

void follow_mix(const MixResult& result, Tensor& tensor) {
  tensor.plan().progress().mixes = result.mixes;
  if (result.journal.empty()) return;
  if (tensor.journal() == nullptr)
    fail(Status::corrupt, "only the members have a common model of '", tensor.name(), "'");
  tensor.journal()->replay(result.journal);
  if (Fragments* const parts = tensor.fragments()) parts->owe_as_newcomer(result.owed);
}

/// A newcomer gets this of each call. The journal or transcript of a bucket's first tensor serves the whole bucket.
struct CallResult {
  std::string tensor;
  bool is_finite = true;
  bool is_transcript = false;  // or the values
  Blob bytes;
  double total = 0;  // of the weights, in an average
  double loss = 0;
  std::uint8_t refusal = 0;  // The members have refused an average with this Status, for the next reason.
  std::string reason{};
  std::optional<MixResult> mix{};
};

auto fields(CallResult& result) {
  return std::tie(result.tensor, result.is_finite, result.is_transcript, result.bytes, result.total, result.loss,
                  result.refusal, result.reason, result.mix);
}

/// Returns the call's values, for which it may use `room`.
Bytes values_of(const CallResult& result, Tensor& tensor, MutableBytes room) {
  const Tensor::Role& role = tensor.role();
  const MoveJournal* const journal = tensor.summed().journal();
  if (result.mix && result.bytes.empty() && journal != nullptr) {
    journal->common().get({tensor.shape().dtype, room, role.bucket ? role.member->offset : 0});
    return room;
  }
  if (!result.is_transcript) return ByteReader(result.bytes).take(room.size());
  const Shape& summed = tensor.summed().shape();
  if (!result.bytes.empty()) SumTranscript::replay(result.bytes, summed, role.bucket ? role.bucket->values() : room);
  if (role.bucket) convert_values(summed.dtype, role.bucket->values_of(*role.member), tensor.shape().dtype, room);
  return room;
}

/// Continues a checksum with a rank's part of the values. A newcomer checks all parts, so no member reads all values.
void add_part(std::uint64_t& checksum, Bytes values, std::size_t rank, std::size_t ranks) noexcept {
  const Bytes part = values.first(values.size() * (rank + 1) / ranks).subspan(values.size() * rank / ranks);
  checksum = checksum_of(bytes_in(std::array{checksum, checksum_of(part)}));
}

bool can_defer(const TensorSlot& slot) noexcept {
  const Gossip* const gossip = slot.tensor->gossip();
  return slot.mix_mode == MixMode::in_place && gossip != nullptr && gossip->can_defer();
}

}  // namespace

void StepLog::begin() {
  for (const Posted& call : calls_) call.wanted.slot.awaits_commit = false;
  calls_.clear();
  exchanging_.clear();
  exchanges_ = 0;
  has_states_ = false;
  transcribes_ = false;
}

/// Saves all states at once, since a model's tensors share a codec that works as soon as the last of them is posted.
void StepLog::save_states(const Communicator& comm) {
  if (has_states_) return;
  for (TensorSlot* const slot : comm.tensors().registered()) save_state(*slot);
  has_states_ = true;
}

void StepLog::save_state(TensorSlot& slot) {
  Copies& copies = copies_[&slot];
  copies.state = snapshot_of(*slot.tensor, copies.snapshot);
  copies.lacks_gossip = true;
  if (can_defer(slot)) {
    copies.of_gossip = Snapshot();
  } else {
    save_gossip(slot);
  }
  slot.tensor->plan().state().is_edited = false;
}

void StepLog::note_registration(std::span<TensorSlot* const> slots) {
  for (TensorSlot* const slot : slots.first(has_states_ ? slots.size() : 0)) save_state(*slot);
}

void StepLog::save_gossip(const TensorSlot& slot) {
  Copies& copies = copies_.at(&slot);
  if (copies.lacks_gossip) add_snapshot_of_gossip(copies.state.value(), *slot.tensor, copies.of_gossip);
  copies.lacks_gossip = false;
}

StepLog::Posted* StepLog::exchange_on(const TensorSlot& slot) {
  const auto found = exchanging_.find(&slot);
  return found == exchanging_.end() ? nullptr : found->second;
}

// ---- The program's calls -------------------------------------------------------------------------------------------

void StepLog::expect_no_exchange(const TensorSlot& slot) {
  if (exchange_on(slot) == nullptr) return;
  if (slot.array) {
    fail(Status::argument, "a list of model ", slot.array->model,
         " with these shapes has been exchanged in this step, ",
         "and has its result only after goss_step_end: pass all arrays in one call, or give each call its own model");
  }
  fail(Status::argument, "'", slot.tensor->name(), "' has been exchanged in this step, and has its result only after ",
       "goss_step_end: call that first");
}

void StepLog::post(const Exchange& wanted, Communicator::Form form, Fate fate) {
  Tensor& tensor = *wanted.slot.tensor;
  expect_no_exchange(wanted.slot);
  if (wanted.is_mix) tensor.prepare_gossip();
  if (wanted.is_mix && !tensor.mix_is_due()) {
    tensor.count_mix();
    if (has_states_) calls_.push_back({wanted});
    return;
  }
  if (fate != Fate::followed) save_input(wanted);
  Posted& call = add_exchange(wanted, fate != Fate::followed);
  call.is_open = true;
  if (fate == Fate::followed && wanted.is_mix) tensor.count_mix();
  if (fate == Fate::made) start(call, form);
}

/// The call itself refuses data that are NULL, and a tensor that is listed twice.
void StepLog::post(const AverageList& list, Communicator::Form form, Fate fate) {
  const auto has_input = [&](const std::byte* data) { return fate != Fate::followed && data != nullptr; };
  // Backwards, since a tensor that is listed twice is posted with its first data.
  for (std::size_t i = list.entries.size(); i-- > 0;) {
    const auto [slot, data, transcript] = list.entries[i];
    expect_no_exchange(*slot);
    if (fate == Fate::followed && data == nullptr && slot->tensor->shape().count() > 0) {
      fail(Status::argument, "the data of '", slot->tensor->name(), "' are NULL");
    }
    // SharedResiduals may have given the tensor another residual since the step's first exchange.
    if (list.of_arrays && has_states_ && StatePart(*slot->tensor).state.is_edited) save_state(*slot);
    if (has_input(data)) save_input({*slot, {data, Op::mean}});
  }
  const auto average = std::make_shared<PostedAverage>(PostedAverage{list});
  for (const auto& [slot, data, transcript] : list.entries) {
    if (exchange_on(*slot) == nullptr) add_exchange({*slot, {data, Op::mean}}, has_input(data)).average = average;
  }
  Posted& first = *exchange_on(*list.entries.front().slot);
  first.is_open = true;
  if (fate == Fate::made) start(first, form);
}

void StepLog::save_input(const Exchange& wanted) {
  save_states(*wanted.slot.comm);
  const MutableBytes input = copies_.at(&wanted.slot).snapshot.data();
  wanted.slot.data.copy(input.data(), wanted.request.data, input.size());
}

StepLog::Posted& StepLog::add_exchange(const Exchange& wanted, bool has_input) {
  Posted& call = calls_.emplace_back(Posted{
      .wanted = wanted, .exchanges = true, .flushes = wanted.slot.tensor->next_mix_flushes(), .has_input = has_input});
  exchanging_.emplace(&wanted.slot, &call);
  ++exchanges_;
  return call;
}

/// Visits the call itself, or all tensors of the average that the call makes.
void StepLog::for_tensors_of(Posted& call, FunctionRef<void(Posted&)> visit) {
  if (!call.average) return visit(call);
  for (const AverageList::Entry& entry : call.average->list.entries) visit(*exchange_on(*entry.slot));
}

/// Newcomers need the journal before the commit, and a device gets its result when the call ends.
void StepLog::prepare_mix(Exchange& mix) {
  TensorSlot& slot = mix.slot;
  slot.awaits_commit = mix.is_deferred =
      can_defer(slot) && !transcribes_ && slot.data.stays_on_host(mix.request.data, slot.tensor->shape().bytes());
  if (!mix.is_deferred) save_gossip(slot);
  if (MoveJournal* const journal = slot.tensor->journal(); journal != nullptr && transcribes_) journal->open();
}

void StepLog::start(Posted& call, Communicator::Form form) {
  TensorSlot& slot = call.wanted.slot;
  if (call.average && call.average->list.entries.front().slot != &slot) return;
  // An average may spread NaN over tensors whose sums have ended.
  const bool transcribes = transcribes_ && !(call.average && slot.comm->team().config.spreads_nonfinite);
  const auto transcript_in = [&](Posted& each) {
    each.transcript = {};
    return transcribes ? &each.transcript : nullptr;
  };
  if (call.average) {
    for (AverageList::Entry& entry : call.average->list.entries)
      entry.transcript = transcript_in(*exchange_on(*entry.slot));
  } else if (!call.wanted.is_mix) {  // Averages and mixes sum other values than their inputs.
    call.wanted.request.transcript = transcript_in(call);
    call.wanted.request.snapshot = &copies_.at(&slot).snapshot;
  }
  const std::optional<Error> error = error_of([&] {
    if (call.wanted.is_mix) prepare_mix(call.wanted);
    call.average ? slot.comm->start(call.average->list, form) : slot.comm->start(call.wanted, form);
  });
  call.is_running = !error;
  if (!error) return;
  // The others would wait in this call, while this member waits for them in the next call.
  if (error->status() == Status::memory || error->status() == Status::system) slot.comm->team().engine->abort(*error);
  end(call, error);
}

void StepLog::finish(Posted& call, ProgramStream* stream) {
  if (!std::exchange(call.is_running, false)) return;
  TensorSlot& slot = call.wanted.slot;
  end(call, error_of([&] { slot.comm->collect(slot, stream); }));
  if (!call.average) return;
  call.average->total = slot.average->total();
  call.average->is_refused = slot.average->was_refused();
}

void StepLog::end(Posted& call, const std::optional<Error>& error) {
  // After a failure the call of another tensor may still be working on a bucket's vector.
  MoveJournal* const journal = call.wanted.slot.tensor->journal();
  if (journal != nullptr && (!error || error->status() == Status::numeric)) call.journal = journal->close();
  for_tensors_of(call, [&](Posted& each) { each.error = error; });
}

void StepLog::collect(TensorSlot& slot, ProgramStream* stream) {
  if (Posted* const call = exchange_on(slot)) {
    call->is_open = false;
    finish(*call, stream);
  }
}

void StepLog::forget(const TensorSlot& slot) {
  if (Posted* const call = exchange_on(slot)) {
    for_tensors_of(*call, [this](Posted& each) { finish(each, nullptr); });
    // The call of any tensor of a bucket may be writing the first tensor's transcript.
    const auto& bucket = slot.tensor->role().bucket;
    for (Posted& other : calls_) {
      if (bucket && other.wanted.slot.tensor->role().bucket == bucket) finish(other, nullptr);
    }
    if (call->average)
      std::erase_if(call->average->list.entries, [&](const auto& entry) { return entry.slot == &slot; });
  }
  exchanging_.erase(&slot);
  copies_.erase(&slot);
  calls_.remove_if([&](const Posted& call) { return &call.wanted.slot == &slot; });
}

void StepLog::cancel() noexcept {
  for (Posted& call : calls_) {
    if (!call.is_running) continue;
    const Team& team = call.wanted.slot.comm->team();
    try {
      team.engine->abort({team.rank, Status::peer, sentence("rank ", team.rank, " has destroyed its communicator")});
      finish(call, nullptr);
    } catch (const std::exception&) {
      // There is no memory for the words of the error.
    }
  }
}

void StepLog::expect_collected() const {
  const auto open = std::ranges::find(calls_, true, &Posted::is_open);
  if (open == calls_.end()) return;
  fail(Status::argument, "a call on '", open->wanted.slot.tensor->name(), "' is under way; wait for it first");
}

void StepLog::expect_results(const Communicator& comm) const {
  const auto is_cut_short = [](const Posted& call) {
    return call.error && call.error->status() != Status::numeric && !(call.average && call.average->is_refused);
  };
  const auto call = std::ranges::find_if(calls_, is_cut_short);
  if (call == calls_.end()) return;
  const std::optional<Failure> failure = comm.team().failure();
  if (!failure) throw Error(*call->error);
  throw Error(is_of_another(*failure, comm.team().rank) ? Status::peer : failure->status, failure->sentence);
}

std::optional<Error> StepLog::common_error() const {
  const auto failed = std::ranges::find_if(calls_, [](const Posted& call) { return call.error.has_value(); });
  return failed == calls_.end() ? std::nullopt : failed->error;
}

// ---- Among other members -------------------------------------------------------------------------------------------

std::uint64_t StepLog::checksum_of_call_counts(const Communicator& comm) {
  save_states(comm);
  Blob counts;
  for (const TensorSlot* const slot : comm.tensors().registered())
    append(counts, copies_.at(slot).state.value().progress.calls);
  return checksum_of(counts);
}

void StepLog::change_team(Communicator& comm, std::unique_ptr<Team> team) {
  save_states(comm);
  transcribes_ = false;  // A new view has no followers yet.
  std::vector<CarriedTensor> carried;
  for (TensorSlot* const slot : comm.tensors().registered()) {
    if (!can_defer(*slot)) save_gossip(*slot);
    const Copies& copies = copies_.at(slot);
    carried.push_back({slot->tensor->plan().registered_codec(), copies.state.value()});
    if (copies.lacks_gossip) carried.back().common = slot->tensor->gossip()->state().model;
  }
  comm.change_team(std::move(team), carried);
}

void StepLog::restore() {
  for (Posted& call : calls_) {
    call.error.reset();
    if (call.average) {
      call.average->is_refused = false;
      call.average->set_total(call.average->list.mine);
    }
    restore_input(call);
  }
}

void StepLog::restore_input(const Posted& call) {
  if (!call.has_input) return;
  const Bytes input = copies_.at(&call.wanted.slot).snapshot.data();
  call.wanted.slot.data.copy(call.wanted.request.data, input.data(), input.size());
}

// goss_step_end does not say which call has failed, so a program takes the data of all calls.
void StepLog::commit() {
  for (const Posted& call : calls_) {
    const TensorSlot& slot = call.wanted.slot;
    if (call.average && call.average->list.of_arrays && !call.error) call.average->set_total(call.average->total);
    if (!call.wanted.is_mix || slot.mix_mode == MixMode::apart) continue;
    if (call.error && slot.tensor->fragments() == nullptr) restore_input(call);  // Some fragments may have results.
    if (!call.error && call.wanted.is_deferred) slot.tensor->gossip()->commit();
  }
}

void StepLog::repeat() {
  restore();
  for (Posted& call : calls_) {
    Tensor& tensor = *call.wanted.slot.tensor;
    if (call.flushes) tensor.set_flush(true);
    if (call.exchanges) {
      start(call, Communicator::Form::non_blocking);
    } else {
      tensor.count_mix();
    }
  }
  for (Posted& call : calls_) finish(call, nullptr);
}

// ---- For newcomers that follow -------------------------------------------------------------------------------------

/// Ranks may post their calls in any order. By name, a bucket's first tensor comes before its other tensors.
std::vector<StepLog::Posted*> StepLog::exchanges_by_name() {
  std::vector<Posted*> all;
  for (const auto& [slot, call] : exchanging_) all.push_back(call);
  std::ranges::sort(all, {}, [](const Posted* call) { return call->wanted.slot.tensor->name(); });
  return all;
}

/// Returns host memory for the call's values: the program's own array, unless that is on a device.
MutableBytes StepLog::room_for(const Exchange& call) {
  const std::size_t bytes = call.slot.tensor->shape().bytes();
  if (call.slot.data.stays_on_host(call.request.data, bytes)) return {call.request.data, bytes};
  values_.resize(std::max(values_.size(), bytes));
  return MutableBytes(values_).first(bytes);
}

/// Returns nothing if a newcomer could not replay the transcript. A member checks that until one replay has given the
/// result. Should a later replay fail, the newcomer sees that by the checksums.
std::optional<Blob> StepLog::transcript_of(Posted& call, Bytes result) {
  const Tensor& tensor = call.wanted.slot.tensor->summed();
  if (const auto& bucket = call.wanted.slot.tensor->role().bucket) result = bucket->values();
  if (call.transcript.is_empty()) return std::nullopt;
  Blob encoded = call.transcript.encode(tensor.codec_spec());
  bool& replays = copies_.at(&call.wanted.slot).replays;
  replays = replays || SumTranscript::gives(encoded, tensor.shape(), result);
  return replays ? std::optional(std::move(encoded)) : std::nullopt;
}

StepLog::Results StepLog::results() {
  Results results;
  std::vector<CallResult> all;
  std::set<const Tensor*> told;  // The results so far give all values of these tensors and vectors.
  for (Posted* const call : exchanges_by_name()) {
    TensorSlot& slot = call->wanted.slot;
    const Tensor& tensor = *slot.tensor;
    CallResult& result = all.emplace_back(CallResult{tensor.name(), !call->error, false, {}});
    if (call->error && call->average && call->average->is_refused) {
      result.refusal = static_cast<std::uint8_t>(call->error->status());
      result.reason = call->error->what();
    }
    if (call->wanted.is_mix) {
      const Fragments* const parts = tensor.fragments();
      result.mix = {slot.tensor->plan().progress().mixes, call->journal,
                    parts != nullptr ? parts->owed() : std::nullopt};
    }
    const Tensor& summed = slot.tensor->summed();
    if (!call->journal.empty()) told.insert(&summed);
    if (call->error || (result.mix && told.contains(&summed))) continue;
    const MutableBytes values = room_for(call->wanted);
    slot.data.copy(values.data(), call->wanted.request.data, values.size());
    if (std::optional<Blob> shorter = told.contains(&summed) ? Blob() : transcript_of(*call, values)) {
      told.insert(&summed);
      result = {tensor.name(), true, true, std::move(*shorter)};
      const Team& team = tensor.team();
      add_part(results.checksum, values, static_cast<std::size_t>(team.rank), static_cast<std::size_t>(team.size));
    } else {
      result.bytes.assign(values.begin(), values.end());
      results.is_inflated |= !summed.exact();
    }
    if (!call->average) continue;
    result.total = call->average->total.weight;
    result.loss = call->average->total.loss;
  }
  results.bytes = group::pack(all);
  return results;
}

void StepLog::take_results(Bytes results, std::span<const std::uint64_t> checksums) {
  const auto all = group::unpack<std::vector<CallResult>>(results);
  const std::vector<Posted*> calls = exchanges_by_name();
  const auto name_of = [](const Posted* call) { return call->wanted.slot.tensor->name(); };
  if (!std::ranges::equal(all, calls, {}, &CallResult::tensor, name_of)) {
    fail(Status::corrupt, "the members have made other calls in this step");
  }
  std::vector<std::uint64_t> own(checksums.size());
  for (std::size_t i = 0; i < all.size(); ++i) {
    TensorSlot& slot = calls[i]->wanted.slot;
    if (all[i].mix) follow_mix(*all[i].mix, *slot.tensor);
    if (all[i].refusal != 0) {
      calls[i]->error.emplace(static_cast<Status>(all[i].refusal), all[i].reason);
      continue;
    }
    if (!all[i].is_finite) {
      calls[i]->error.emplace(Status::numeric, sentence("the members have met NaN or Inf in '", all[i].tensor, "'"));
      continue;
    }
    const Bytes result = values_of(all[i], *slot.tensor, room_for(calls[i]->wanted));
    slot.data.copy(calls[i]->wanted.request.data, result.data(), result.size());
    if (calls[i]->average) calls[i]->average->set_total({all[i].total, all[i].loss});
    for (std::size_t rank = 0; rank < own.size() && all[i].is_transcript; ++rank)
      add_part(own[rank], result, rank, own.size());
  }
  if (!std::ranges::equal(own, checksums)) fail(Status::corrupt, "the step's results come out with other bits");
  for (std::size_t i = 0; i < all.size(); ++i) copies_[&calls[i]->wanted.slot].replays |= all[i].is_transcript;
}

}  // namespace gossamer
