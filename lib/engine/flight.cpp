#include "lib/engine/flight.hpp"

#include "lib/engine/call.hpp"
#include "lib/engine/engine.hpp"

namespace gossamer {

bool Wait::await_ready() const noexcept {
  return transfer_.state != Transfer::State::pending && !engine_.in_doubt(transfer_);
}

void Wait::await_suspend(std::coroutine_handle<> waiter) noexcept {
  waiter_ = waiter;
  since_ = Clock::now();
  transfer_.context = this;
  next_ = engine_.waiting_;
  if (next_ != nullptr) next_->previous_ = this;
  engine_.waiting_ = this;
  if (engine_.has_failed_.load(std::memory_order_relaxed) || engine_.awaits_failed_rank(*this))
    engine_.make_ready(*this);
}

bool Wait::in_doubt() const noexcept {
  return engine_.in_doubt(transfer_);
}

void Wait::leave_list() noexcept {
  if (!waiter_) return;
  transfer_.context = nullptr;
  if (previous_ != nullptr) previous_->next_ = next_;
  if (next_ != nullptr) next_->previous_ = previous_;
  if (engine_.waiting_ == this) engine_.waiting_ = next_;
}

Failure Wait::failure_of_transfer() const {
  const int peer = transfer_.peer;
  if (transfer_.status != Status::corrupt) return engine_.failure_of_connection(peer, transfer_.status);
  return {peer, Status::corrupt, sentence("rank ", peer, " sent a message longer than its payload can be")};
}

std::optional<std::size_t> Wait::conclude() {
  leave_list();
  const bool ended = transfer_.state != Transfer::State::pending;
  if (ended && transfer_.status != Status::ok) engine_.on_failure(failure_of_transfer());
  // A sender announces its failure before its program can change the bytes that this rank has read.
  if (engine_.reads_peers_memory_ && engine_.detector_ != nullptr) engine_.read_detector();
  const bool waited_for_peer = waiter_ && !transfer_.may_wait;
  if (ended && transfer_.status == Status::ok && waited_for_peer) engine_.timeouts_.on_answer(transfer_.peer, call_);
  if (engine_.has_failed_.load(std::memory_order_relaxed)) {
    const Failure failure = *engine_.fatal_failure();
    fail(failure.status, failure.sentence, "; this rank was in ", call_.describe());
  }
  engine_.expect_all_ranks(call_);
  if (ended && transfer_.status == Status::ok) return transfer_.bytes;
  return std::nullopt;
}

std::size_t Wait::await_resume() {
  const std::optional<std::size_t> bytes = conclude();
  if (!bytes) fail(Status::peer, "rank ", transfer_.peer, " died; this rank was in ", call_.describe());
  return *bytes;
}

void Flight::Message::expose() const noexcept {
  if (!lent) owner->expose(address);
}

Flight::Flight(Engine& engine, bool of_program) noexcept : engine_(engine) {
  transfer_.owner = &engine.memory();
  transfer_.notify = [](Transfer& transfer) noexcept {
    if (transfer.status != Status::ok) static_cast<Message&>(transfer).expose();
    Engine::on_transfer(transfer);
  };
  transfer_.lent = of_program && engine.survives();  // else the endpoint halts before the program hears of a failure
}

/// Whether the endpoint has halted: the transfer then ends at once.
bool Flight::refused(int peer) noexcept {
  if (!engine_.halted_) return false;
  transfer_.peer = peer;
  transfer_.status = Status::peer;
  transfer_.state = Transfer::State::done;
  return true;
}

template <typename Post>
void Flight::send_by(int peer, Bytes message, Traffic& traffic, const Post& post) {
  transfer_.context = nullptr;
  if (refused(peer)) return;
  // With several jobs, other messages for this peer often follow in the same turn. Between far hosts a pending send
  // could cost a pipeline a further latency.
  constexpr std::size_t kShortSend = std::size_t{16} << 10;  // A system call costs more than so many bytes.
  transfer_.may_wait = engine_.active_jobs_.load(std::memory_order_relaxed) > 1 && message.size() < kShortSend &&
                       !engine_.schedule_.is_far();
  engine_.sends_may_wait_ |= transfer_.may_wait;
  transfer_.address = message.data();
  post(*engine_.endpoint_, engine_.options_.tag_salt);
  if (has_failed()) transfer_.expose();
  traffic.sent += message.size();
}

void Flight::send(int peer, std::uint64_t tag, Bytes data, Traffic& traffic) {
  send_by(peer, data, traffic, [&](Endpoint& by, std::uint64_t salt) { by.send(peer, tag ^ salt, data, transfer_); });
}

void Flight::send_with_tail(int peer, std::uint64_t tag, MutableBytes message, Bytes tail, Traffic& traffic) {
  send_by(peer, message, traffic,
          [&](Endpoint& by, std::uint64_t salt) { by.send_with_tail(peer, tag ^ salt, message, tail, transfer_); });
}

void Flight::receive(int peer, std::uint64_t tag, MutableBytes buffer) {
  transfer_.context = nullptr;
  if (refused(peer)) return;
  transfer_.may_wait = false;
  transfer_.address = buffer.data();
  engine_.endpoint_->receive(peer, tag ^ engine_.options_.tag_salt, buffer, transfer_);
  if (has_failed()) transfer_.expose();
}

void Flight::abandon() noexcept {
  if (under_way()) {
    transfer_.expose();
    engine_.endpoint_->abandon(transfer_);
  }
  transfer_.state = Transfer::State::idle;
}

Signal::Signal(Engine& engine) noexcept : engine_(engine) {
  transfer_.peer = engine.rank();
  transfer_.notify = Engine::on_transfer;
}

void Signal::expect() noexcept {
  transfer_.context = nullptr;
  transfer_.state = Transfer::State::pending;
}

void Signal::restart() const noexcept {
  if (transfer_.context != nullptr) static_cast<Wait*>(transfer_.context)->since_ = Clock::now();
}

void Signal::raise() noexcept {
  transfer_.state = Transfer::State::done;
  Engine::on_transfer(transfer_);
}

}  // namespace gossamer
