#include "lib/gossip/asynchronous/pairwise.hpp"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <utility>

#include "compress/kernels/kernels.hpp"
#include "lib/gossip/registry.hpp"

namespace gossamer {

Pairwise::Pairwise(const AsynchronousSetup& setup)
    : engine_(setup.engine),
      topology_(setup.topology),
      log_(setup.log),
      models_(setup.models),
      words_(setup.answers),
      random_(setup.random),
      means_(setup.means),
      dtype_(setup.shape.dtype),
      bytes_(setup.shape.bytes()),
      message_bytes_(bytes_ + sizeof(DriftCorrection::Summary)),
      own_(bytes_),
      change_(engine_.memory(), message_bytes_),
      trailing_(setup.shape),
      correction_(setup.shape),
      spare_(std::make_unique<Exchange>(engine_, message_bytes_)) {
  for (const int rank : neighbours_of(topology_, engine_.rank(), &Neighbourhood::in))
    neighbours_.emplace_back(engine_, rank);
}

void Pairwise::restore(const State& state) noexcept {
  state_ = state;
  restored_ = true;
}

/// After a restore, on the driving thread: forgets the model before it, and what exchanges have changed of that model.
void Pairwise::forget_before_restore() {
  if (!restored_.exchange(false)) return;
  begun_ = has_change_ = false;
  exchanges_ = 0;
  trailing_.settle();
  correction_.reset();
}

void Pairwise::add_change(Bytes more, double factor) {
  if (more.empty() || factor == 0) return;
  if (!std::exchange(has_change_, true)) std::ranges::fill(change_.bytes(), std::byte{0});
  kernels::add_scaled(dtype_, model_in(change_), more, factor);
}

// ---- Calls ----------------------------------------------------------------------------------------------------------

void Pairwise::open() {
  for (Neighbour& neighbour : neighbours_) listen(neighbour);
  engine_.add_handler(*this);
}

Task Pairwise::push(Call& call, Bytes model) {
  forget_before_restore();
  if (begun_) {
    const double share = correction_.add_step(trailing_.add(own_.bytes(), model, awaited_mean()));
    add_change(correction_.values(), share);
    trailing_.add_correction(correction_.values(), share);
  }
  std::ranges::copy(model, own_.bytes().begin());
  begun_ = true;
  is_paused_ = false;
  set_slow_exchange_aside();
  if (spare_) invite(topology_.at(call.engine.rank(), state_.pushes).out, random_.words(state_.pushes)[0]);
  ++state_.pushes;
  call.traffic = std::exchange(traffic_, {});
  co_return;
}

Task Pairwise::pull(Call& call, MutableBytes model, int& messages) {
  offer(model);
  is_paused_ = false;
  for (const MutableBytes each : {model, own_.bytes()}) add_unpulled(each);
  has_change_ = false;
  messages = std::exchange(exchanges_, 0);
  call.traffic = std::exchange(traffic_, {});
  co_return;
}

void Pairwise::offer(Bytes model) {
  forget_before_restore();
  if (!std::exchange(begun_, true)) std::ranges::copy(model, own_.bytes().begin());
}

void Pairwise::add_unpulled(MutableBytes model) const {
  if (has_change_) kernels::add_scaled(dtype_, model, model_in(change_), 1);
}

void Pairwise::pause() noexcept {
  is_paused_ = true;
  awaited_here_ = means_ + 1;
}

void Pairwise::drop_trailing_steps(double share) {
  add_change(trailing_.undo(), share);
  trailing_.settle();
}

void Pairwise::close() {
  engine_.remove_handler(*this);
  neighbours_.clear();
}

// ---- Exchanges ------------------------------------------------------------------------------------------------------

void Pairwise::invite(std::span<const Edge> around, std::uint32_t random) {
  std::vector<Neighbour*> free;
  for (const Edge& edge : around) {
    Neighbour& each = *std::ranges::find(neighbours_, edge.rank, &Neighbour::rank);
    const bool is_reached = !each.is_lost() && !engine_.failed(each.rank);
    if (is_reached && !each.exchange && !each.invitation.flight.under_way()) free.push_back(&each);
  }
  if (free.empty()) return;
  Neighbour& chosen = *free[random % free.size()];
  say(chosen.rank, chosen.invitation, Verb::invites);
  begin_exchange(chosen);
}

/// Only one swap is set aside at a time. Each swap moves a model by half of a difference, so more would overshoot.
void Pairwise::set_slow_exchange_aside() {
  constexpr Seconds kLeastPatience{0.25};
  constexpr Seconds kUntilWarning{10};
  const bool is_swap_aside = std::ranges::any_of(neighbours_, [](const Neighbour& each) {
    return each.exchange && each.exchange->is_set_aside && each.exchange->is_swapping;
  });
  for (const Neighbour& neighbour : neighbours_) {
    Exchange* const exchange = neighbour.exchange.get();
    const Seconds age = exchange == nullptr ? Seconds(0) : Clock::now() - exchange->since;
    if (age < std::max(kLeastPatience, 4 * usual_)) continue;
    const bool may_be_slow_link = exchange->is_swapping && usual_ == Seconds(0);
    if (age >= kUntilWarning && !may_be_slow_link && !std::exchange(exchange->is_named, true)) {
      log_.warn("rank ", neighbour.rank, " has not answered for ", std::lround(age.count()),
                " s, and takes no part in the gossip meanwhile. The next flush will wait for that rank");
    }
    if (exchange->is_set_aside || (exchange->is_swapping && is_swap_aside) || neighbours_.size() == 1) continue;
    spare_ = std::make_unique<Exchange>(engine_, message_bytes_);
    exchange->is_set_aside = true;
  }
}

void Pairwise::begin_exchange(Neighbour& partner) {
  partner.exchange = std::move(spare_);
  partner.exchange->since = Clock::now();
  partner.exchange->is_swapping = partner.exchange->is_named = false;
  ++open_exchanges_;
}

void Pairwise::end_exchange(Neighbour& partner) {
  std::unique_ptr<Exchange> ended = std::move(partner.exchange);
  if (!ended->is_set_aside) spare_ = std::move(ended);
  --open_exchanges_;
}

// ---- Messages -------------------------------------------------------------------------------------------------------

bool Pairwise::on_progress() {
  forget_before_restore();
  if (!begun_) return false;
  bool any = false;
  for (Neighbour& neighbour : neighbours_) {
    any |= neighbour.exchange && (leave_if_lost(neighbour) || end_swap(neighbour));
    any |= hear(neighbour);
  }
  for (Neighbour& neighbour : neighbours_) any |= pass_notice_on(neighbour);
  return any;
}

void Pairwise::listen(Neighbour& neighbour) {
  WordSlot& slot = neighbour.heard;
  slot.flight.receive(neighbour.rank, words_.from_rank(Phase::push, neighbour.rank), slot.buffer.bytes());
}

void Pairwise::say(int rank, WordSlot& slot, Verb verb) {
  const Word word{verb, awaited_mean()};
  std::memcpy(slot.buffer.bytes().data(), &word, sizeof word);
  slot.flight.send(rank, words_.from_rank(Phase::push, engine_.rank()), slot.buffer.bytes(), traffic_);
}

/// The number of the mean that some rank waits for, or 0.
std::uint32_t Pairwise::awaited_mean() const noexcept {
  const std::uint32_t last = std::max(awaited_here_.load(), awaited_elsewhere_);
  return last > means_ ? last : 0;
}

/// False: there was nothing to do.
bool Pairwise::pass_notice_on(Neighbour& neighbour) {
  const std::uint32_t awaited = awaited_mean();
  if (neighbour.awaited >= awaited || neighbour.notice.flight.under_way()) return false;
  if (neighbour.is_lost() || engine_.failed(neighbour.rank)) return false;
  neighbour.awaited = awaited;
  say(neighbour.rank, neighbour.notice, Verb::waits);
  return true;
}

/// Acts on the neighbour's next word, if one is there. False: there was nothing to do.
bool Pairwise::hear(Neighbour& neighbour) {
  if (neighbour.heard.flight.under_way() || neighbour.reply.flight.under_way()) return false;
  if (!arrived_whole(neighbour.heard.flight, neighbour.rank, sizeof(Word)) || neighbour.is_lost()) return false;
  Word word{};
  std::memcpy(&word, neighbour.heard.buffer.bytes().data(), sizeof word);
  traffic_.received += sizeof(Word);
  listen(neighbour);
  neighbour.awaited = std::max(neighbour.awaited, word.awaited);
  awaited_elsewhere_ = std::max(awaited_elsewhere_, word.awaited);
  if (word.verb == Verb::waits) return true;
  if (neighbour.exchange && !neighbour.exchange->is_swapping) {
    if (word.verb == Verb::declines) {
      end_exchange(neighbour);
    } else {
      begin_swap(neighbour);
    }
  } else if (word.verb == Verb::invites) {
    const bool accepts = spare_ && !neighbour.exchange && !is_paused_;
    say(neighbour.rank, neighbour.reply, accepts ? Verb::accepts : Verb::declines);
    if (!accepts) return true;
    begin_exchange(neighbour);
    begin_swap(neighbour);
  }
  return true;
}

void Pairwise::begin_swap(Neighbour& partner) {
  Exchange& swap = *partner.exchange;
  swap.is_swapping = true;
  swap.receiving.receive(partner.rank, models_.from_rank(Phase::push, partner.rank), swap.received.bytes());
  // Halves travel, since their difference is the move, and cannot overflow.
  summands_.assign({own_.bytes().data(), change_.bytes().data()});
  summands_.resize(has_change_ ? 2 : 1);
  kernels::sum(dtype_, summands_, 0.5, model_in(swap.sent), nullptr);
  const DriftCorrection::Summary summary = correction_.begin_exchange();
  std::memcpy(&swap.sent.bytes()[bytes_], &summary, sizeof summary);
  swap.sending.send(partner.rank, models_.from_rank(Phase::push, engine_.rank()), swap.sent.bytes(), traffic_);
}

/// Moves this rank's model by half of the difference, if both models have arrived. False: there was nothing to do.
bool Pairwise::end_swap(Neighbour& partner) {
  Exchange& swap = *partner.exchange;
  if (!swap.is_swapping || swap.sending.under_way() || swap.receiving.under_way()) return false;
  if (!arrived_whole(swap.receiving, partner.rank, message_bytes_)) return false;
  const MutableBytes move = model_in(swap.received);
  kernels::add_scaled(dtype_, move, model_in(swap.sent), -1);
  correction_.end_exchange(summary_in(swap.sent), summary_in(swap.received), move);
  if (!std::exchange(has_change_, true)) {
    std::swap(change_, swap.received);
  } else {
    kernels::add_scaled(dtype_, model_in(change_), move, 1);
  }
  traffic_.received += message_bytes_;
  ++exchanges_;
  usual_ = std::max<Seconds>(Clock::now() - swap.since, usual_ / 2);
  end_exchange(partner);
  return true;
}

DriftCorrection::Summary Pairwise::summary_in(const MessageBuffer& message) const noexcept {
  DriftCorrection::Summary summary;
  std::memcpy(&summary, &message.bytes()[bytes_], sizeof summary);
  return summary;
}

/// The other neighbours can still be invited. False: there was nothing to do.
bool Pairwise::leave_if_lost(Neighbour& partner) {
  Exchange& exchange = *partner.exchange;
  const auto is_lost = [](const Flight& flight) { return flight.has_failed() && flight.status() == Status::peer; };
  if (!partner.is_lost() && !is_lost(exchange.sending) && !is_lost(exchange.receiving) && !engine_.failed(partner.rank))
    return false;
  if (exchange.is_swapping && !exchange.is_set_aside) {  // The endpoint may still use the buffers.
    spare_ = std::make_unique<Exchange>(engine_, message_bytes_);
    exchange.is_set_aside = true;
  }
  end_exchange(partner);
  return true;
}

/// Whether a message of `bytes` bytes has come. A message of any other size fails the communicator. A lost connection
/// does not: whether the neighbour has failed, the control connections will tell.
bool Pairwise::arrived_whole(const Flight& flight, int rank, std::size_t bytes) {
  if (flight.status() == Status::ok && flight.bytes() == bytes) return true;
  if (flight.status() != Status::peer) {
    engine_.fail_all(
        {rank, Status::corrupt,
         sentence("rank ", rank, " sent ", flight.bytes(), " bytes to average with, where ", bytes, " were expected")});
  }
  return false;
}

GossipMethod pairwise_method() noexcept {
  return {.name = "pairwise",
          .summary = "goss_push and goss_pull average with one neighbour at a time; no rounds (AD-PSGD)",
          .keys = {},
          .graph = {.symmetric = true},
          .kind = PairwiseAverages()};
}

}  // namespace gossamer
