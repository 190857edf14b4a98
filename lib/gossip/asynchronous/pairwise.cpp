#include "lib/gossip/asynchronous/pairwise.hpp"

#include <algorithm>
#include <utility>

#include "compress/kernels/kernels.hpp"
#include "lib/gossip/registry.hpp"

namespace gossamer {

Pairwise::Pairwise(const AsynchronousSetup& setup)
    : engine_(setup.engine),
      topology_(setup.topology),
      questions_(setup.models),
      answers_(setup.answers),
      random_(setup.random),
      dtype_(setup.shape.dtype),
      bytes_(setup.shape.bytes()),
      own_(bytes_),
      change_(bytes_),
      question_(engine_.memory(), sizeof(Header) + bytes_),
      answer_(engine_.memory(), std::max(bytes_, sizeof(NoModel))),
      question_flight_(engine_),
      answer_flight_(engine_) {
  for (const int rank : neighbours_of(topology_, engine_.rank(), &Neighbourhood::in))
    neighbours_.emplace_back(engine_, rank, answer_.bytes().size());
  std::ranges::fill(change_.bytes(), std::byte{0});
}

std::size_t Pairwise::memory_bytes() const noexcept {
  return 4 * bytes_ + 2 * bytes_ * neighbours_.size();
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
  std::ranges::fill(change_.bytes(), std::byte{0});
}

// ---- Calls ----------------------------------------------------------------------------------------------------------

void Pairwise::open() {
  for (Neighbour& neighbour : neighbours_) receive_question(neighbour);
  engine_.add_handler(*this);
}

Task Pairwise::push(Call& call, Bytes model) {
  forget_before_restore();
  std::ranges::copy(model, own_.bytes().begin());
  begun_ = true;
  const std::vector<Edge> around = topology_.at(call.engine.rank(), state_.pushes).out;
  const std::uint32_t random = random_.words(state_.pushes++)[0];
  if (asked_ == nullptr && !around.empty())
    ask(*std::ranges::find(neighbours_, around[random % around.size()].rank, &Neighbour::rank));
  call.traffic = std::exchange(traffic_, {});
  co_return;
}

Task Pairwise::pull(Call& call, MutableBytes model, int& messages) {
  forget_before_restore();
  if (!std::exchange(begun_, true)) std::ranges::copy(model, own_.bytes().begin());
  for (const MutableBytes each : {model, own_.bytes()}) kernels::add_scaled(dtype_, each, change_.bytes(), 1);
  std::ranges::fill(change_.bytes(), std::byte{0});
  messages = std::exchange(exchanges_, 0);
  call.traffic = std::exchange(traffic_, {});
  co_return;
}

void Pairwise::close() {
  engine_.remove_handler(*this);
  neighbours_.clear();
  question_flight_.abandon();
  answer_flight_.abandon();
}

// ---- Messages -------------------------------------------------------------------------------------------------------

bool Pairwise::on_progress() {
  forget_before_restore();
  if (!begun_) return false;
  bool any = take_answer();
  for (Neighbour& neighbour : neighbours_) any |= answer_question(neighbour);
  return any;
}

void Pairwise::ask(Neighbour& neighbour) {
  if (neighbour.lost) return;
  if (are_buffers_abandoned_) {
    question_ = MessageBuffer(engine_.memory(), question_.bytes().size());
    answer_ = MessageBuffer(engine_.memory(), answer_.bytes().size());
    are_buffers_abandoned_ = false;
  }
  const Header header{neighbour.answered};
  std::memcpy(question_.bytes().data(), &header, sizeof header);
  write_model(question_.bytes().subspan(sizeof header));
  answer_flight_.receive(neighbour.rank, answers_.from_rank(Phase::push, neighbour.rank), answer_.bytes());
  question_flight_.send(neighbour.rank, questions_.from_rank(Phase::push, engine_.rank()), question_.bytes(), traffic_);
  ++neighbour.asked;
  asked_ = &neighbour;
  asked_too_ = false;
}

/// Takes the answer to this rank's question, if it is there. False: there was nothing to do.
bool Pairwise::take_answer() {
  if (asked_ == nullptr) return false;
  const auto lost = [](const Flight& flight) { return !flight.under_way() && flight.status() == Status::peer; };
  if (lost(question_flight_) || lost(answer_flight_)) {
    // No answer will come. The other neighbours can still be asked.
    question_flight_.abandon();
    answer_flight_.abandon();
    are_buffers_abandoned_ = true;
    asked_->lost = true;
    asked_ = nullptr;
    return true;
  }
  if (question_flight_.under_way() || answer_flight_.under_way()) return false;
  const bool model = answer_flight_.bytes() != sizeof(NoModel);
  if (!arrived_whole(answer_flight_, asked_->rank, model ? bytes_ : sizeof(NoModel))) return false;
  if (model) {
    move_halfway(Bytes(question_.bytes()).subspan(sizeof(Header)), answer_.bytes().first(bytes_));
  } else if (answer_.bytes()[0] == std::byte{static_cast<std::uint8_t>(NoModel::asked_too)} && !asked_too_) {
    return false;  // the neighbour's question, which takes the place of this answer, is still on its way
  }
  traffic_.received += answer_flight_.bytes();
  asked_ = nullptr;
  return true;
}

void Pairwise::receive_question(Neighbour& neighbour) {
  neighbour.question_flight.receive(neighbour.rank, questions_.from_rank(Phase::push, neighbour.rank),
                                    neighbour.question.bytes());
}

/// Answers a neighbour's question, if one is there. False: there was nothing to do.
bool Pairwise::answer_question(Neighbour& neighbour) {
  if (neighbour.question_flight.under_way() || neighbour.answer_flight.under_way()) return false;
  if (!arrived_whole(neighbour.question_flight, neighbour.rank, sizeof(Header) + bytes_)) return false;
  Header header;
  std::memcpy(&header, neighbour.question.bytes().data(), sizeof header);
  // The neighbour has answered this rank's question before asking its own: that answer is on its way, and comes first.
  if (asked_ == &neighbour && header.answered >= neighbour.asked) return false;
  const Bytes theirs = Bytes(neighbour.question.bytes()).subspan(sizeof header);
  if (asked_ == nullptr) {
    move_halfway(write_model(neighbour.answer.bytes().first(bytes_)), theirs);
    send_answer(neighbour, bytes_);
  } else {
    const bool mutual = asked_ == &neighbour;
    if (mutual) move_halfway(Bytes(question_.bytes()).subspan(sizeof header), theirs);
    asked_too_ |= mutual;
    neighbour.answer.bytes()[0] = std::byte{static_cast<std::uint8_t>(mutual ? NoModel::asked_too : NoModel::refused)};
    send_answer(neighbour, sizeof(NoModel));
  }
  traffic_.received += neighbour.question.bytes().size();
  ++neighbour.answered;
  receive_question(neighbour);
  return true;
}

void Pairwise::send_answer(Neighbour& neighbour, std::size_t bytes) {
  neighbour.answer_flight.send(neighbour.rank, answers_.from_rank(Phase::push, engine_.rank()),
                               Bytes(neighbour.answer.bytes()).first(bytes), traffic_);
}

/// Writes this rank's model, as exchanges have changed it, to `out`.
MutableBytes Pairwise::write_model(MutableBytes out) const {
  std::ranges::copy(own_.bytes(), out.begin());
  kernels::add_scaled(dtype_, out, change_.bytes(), 1);
  return out;
}

/// Moves this rank's model by half of the difference between the two models of an exchange.
void Pairwise::move_halfway(Bytes from, Bytes to) {
  kernels::add_scaled(dtype_, change_.bytes(), to, 0.5);
  kernels::add_scaled(dtype_, change_.bytes(), from, -0.5);
  ++exchanges_;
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
