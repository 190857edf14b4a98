#include "lib/gossip/asynchronous/pairwise.hpp"

#include <algorithm>
#include <utility>

#include "compress/kernels/kernels.hpp"
#include "lib/gossip/registry.hpp"

namespace gossamer {

Pairwise::Pairwise(const AsynchronousSetup& setup)
    : engine_(setup.engine),
      topology_(setup.topology),
      models_(setup.models),
      words_(setup.answers),
      random_(setup.random),
      dtype_(setup.shape.dtype),
      bytes_(setup.shape.bytes()),
      own_(bytes_),
      change_(engine_.memory(), bytes_),
      sent_(engine_.memory(), bytes_),
      received_(engine_.memory(), bytes_),
      sending_(engine_),
      receiving_(engine_) {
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
  begun_ = false;
  exchanges_ = 0;
}

// ---- Calls ----------------------------------------------------------------------------------------------------------

void Pairwise::open() {
  for (Neighbour& neighbour : neighbours_) listen(neighbour);
  engine_.add_handler(*this);
}

Task Pairwise::push(Call& call, Bytes model) {
  forget_before_restore();
  std::ranges::copy(model, own_.bytes().begin());
  begun_ = true;
  const std::vector<Edge> around = topology_.at(call.engine.rank(), state_.pushes).out;
  const std::uint32_t random = random_.words(state_.pushes++)[0];
  if (stage_ == Stage::idle && !around.empty()) {
    Neighbour& chosen = *std::ranges::find(neighbours_, around[random % around.size()].rank, &Neighbour::rank);
    if (!chosen.is_lost() && !chosen.invitation.flight.under_way() && !engine_.failed(chosen.rank)) {
      say(chosen.rank, chosen.invitation, Word::invites);
      partner_ = &chosen;
      stage_ = Stage::inviting;
    }
  }
  call.traffic = std::exchange(traffic_, {});
  co_return;
}

Task Pairwise::pull(Call& call, MutableBytes model, int& messages) {
  forget_before_restore();
  if (!std::exchange(begun_, true)) std::ranges::copy(model, own_.bytes().begin());
  if (exchanges_ > 0) {
    for (const MutableBytes each : {model, own_.bytes()}) kernels::add_scaled(dtype_, each, change_.bytes(), 1);
  }
  messages = std::exchange(exchanges_, 0);
  call.traffic = std::exchange(traffic_, {});
  co_return;
}

void Pairwise::close() {
  engine_.remove_handler(*this);
  neighbours_.clear();
  sending_.abandon();
  receiving_.abandon();
}

// ---- Messages -------------------------------------------------------------------------------------------------------

bool Pairwise::on_progress() {
  forget_before_restore();
  if (!begun_) return false;
  bool any = leave_lost_partner() || end_swap();
  for (Neighbour& neighbour : neighbours_) any |= hear(neighbour);
  return any;
}

void Pairwise::listen(Neighbour& neighbour) {
  WordSlot& slot = neighbour.heard;
  slot.flight.receive(neighbour.rank, words_.from_rank(Phase::push, neighbour.rank), slot.buffer.bytes());
}

void Pairwise::say(int rank, WordSlot& slot, Word word) {
  slot.buffer.bytes()[0] = static_cast<std::byte>(word);
  slot.flight.send(rank, words_.from_rank(Phase::push, engine_.rank()), slot.buffer.bytes(), traffic_);
}

/// Acts on the neighbour's next word, if one is there. False: there was nothing to do.
bool Pairwise::hear(Neighbour& neighbour) {
  if (neighbour.heard.flight.under_way() || neighbour.reply.flight.under_way()) return false;
  if (!arrived_whole(neighbour.heard.flight, neighbour.rank, sizeof(Word)) || neighbour.is_lost()) return false;
  const auto word = static_cast<Word>(neighbour.heard.buffer.bytes()[0]);
  traffic_.received += sizeof(Word);
  listen(neighbour);
  if (stage_ == Stage::inviting && partner_ == &neighbour) {
    if (word == Word::declines) {
      stage_ = Stage::idle;
    } else {
      begin_swap(neighbour);
    }
  } else if (word == Word::invites) {
    const bool accepts = stage_ == Stage::idle;
    say(neighbour.rank, neighbour.reply, accepts ? Word::accepts : Word::declines);
    if (accepts) begin_swap(neighbour);
  }
  return true;
}

void Pairwise::begin_swap(Neighbour& partner) {
  partner_ = &partner;
  stage_ = Stage::swapping;
  receiving_.receive(partner.rank, models_.from_rank(Phase::push, partner.rank), received_.bytes());
  // Halves travel, since their difference is the move, and cannot overflow.
  summands_.assign({own_.bytes().data(), change_.bytes().data()});
  summands_.resize(exchanges_ > 0 ? 2 : 1);
  kernels::sum(dtype_, summands_, 0.5, sent_.bytes(), nullptr);
  sending_.send(partner.rank, models_.from_rank(Phase::push, engine_.rank()), sent_.bytes(), traffic_);
}

/// Moves this rank's model by half of the difference, if both models have arrived. False: there was nothing to do.
bool Pairwise::end_swap() {
  if (stage_ != Stage::swapping || sending_.under_way() || receiving_.under_way()) return false;
  if (!arrived_whole(receiving_, partner_->rank, bytes_)) return false;
  kernels::add_scaled(dtype_, received_.bytes(), sent_.bytes(), -1);
  if (exchanges_ == 0) {
    std::swap(change_, received_);
  } else {
    kernels::add_scaled(dtype_, change_.bytes(), received_.bytes(), 1);
  }
  traffic_.received += bytes_;
  ++exchanges_;
  stage_ = Stage::idle;
  return true;
}

/// The other neighbours can still be invited. False: there was nothing to do.
bool Pairwise::leave_lost_partner() {
  if (stage_ == Stage::idle) return false;
  const auto is_lost = [](const Flight& flight) { return flight.has_failed() && flight.status() == Status::peer; };
  if (!partner_->is_lost() && !is_lost(sending_) && !is_lost(receiving_) && !engine_.failed(partner_->rank))
    return false;
  if (stage_ == Stage::swapping) {  // The endpoint may still use the buffers.
    sending_.abandon();
    receiving_.abandon();
    sent_ = MessageBuffer(engine_.memory(), bytes_);
    received_ = MessageBuffer(engine_.memory(), bytes_);
  }
  stage_ = Stage::idle;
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
