// Failed ranks and lost connections: what the engine makes of them.
#include <algorithm>

#include "lib/engine/call.hpp"
#include "lib/engine/engine.hpp"

namespace gossamer {
namespace {

constexpr auto kCheckInterval = std::chrono::milliseconds(5);
// The engine is driven during calls only. After a longer gap than this, time counts anew for timeouts.
constexpr auto kUndrivenGap = std::chrono::seconds(1);
// How long the lifelines may take to say why a connection was lost.
constexpr auto kDoubtInterval = std::chrono::milliseconds(500);

// How long the last messages of a rank that has said farewell may take.
constexpr auto kLastMessages = std::chrono::seconds(3);

}  // namespace

void Engine::check_peers(Clock::time_point now) {
  if (now - last_check_ < kCheckInterval) return;
  last_check_ = now;
  if (now - last_driven_ > kUndrivenGap) timeouts_from_ = now;
  last_driven_ = now;
  schedule_.check(now, std::exchange(silent_, true));
  if (lifelines_ != nullptr) read_lifelines();
  count_answers(now);
  end_doubts(now);
  if (lifelines_ != nullptr) check_lost_peers(now);
  if (lifelines_ != nullptr) check_farewells(now);
  check_timeouts(now);
}

/// The time for news on a network without delay, and that for some hops on which packets have to be sent again.
Clock::duration Engine::with_delays(Clock::duration interval) const noexcept {
  constexpr int kRoundTrips = 10;
  return interval + kRoundTrips * schedule_.round_trip();
}

// ---- Failures ------------------------------------------------------------------------------------------------------

/// Once the communicator has failed, only the lifelines tell which ranks die: all ranks then close their connections of
/// the transport.
void Engine::read_lifelines() {
  while (const std::optional<Failure> failure = lifelines_->poll()) {
    const bool is_death = failure->status == Status::peer && is_other_rank(failure->rank);
    if (has_failed_.load(std::memory_order_relaxed) && is_death) {
      std::lock_guard lock(mutex_);
      failed_ranks_.push_back(failure->rank);
    }
    on_failure(*failure);
  }
}

/// A communicator survives the deaths of other ranks only. It does not survive being cut off from its neighbours, who
/// then report this rank as dead, nor a rank that does not answer, which may come back.
void Engine::on_failure(const Failure& failure) {
  if (has_failed_.load(std::memory_order_relaxed)) return;  // the other ranks now leave, which is no death
  if (options_.survives && failure.status == Status::peer && is_other_rank(failure.rank)) {
    mark_failed(failure);
  } else {
    fail_all(failure);
  }
}

void Engine::mark_failed(const Failure& failure) {
  if (failed(failure.rank)) return;
  {
    std::lock_guard lock(mutex_);
    failures_.push_back(failure);
    failed_ranks_.push_back(failure.rank);
  }
  any_failed_.store(true, std::memory_order_release);
  endpoint_.forget(failure.rank);
  if (lifelines_ != nullptr) lifelines_->announce(failure);
  for (Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    if (awaits_failed_rank(*wait)) make_ready(*wait);
  }
}

void Engine::fail_all(const Failure& failure) {
  {
    std::lock_guard lock(mutex_);
    if (fatal_failure_) return;
    fatal_failure_ = failure;
    has_failed_.store(true);
    if (failure.status == Status::peer && failure.rank >= 0) failed_ranks_.insert(failed_ranks_.begin(), failure.rank);
  }
  if (lifelines_ != nullptr) lifelines_->announce(failure);
  for (Wait* wait = waiting_; wait != nullptr; wait = wait->next_) make_ready(*wait);
}

std::optional<Failure> Engine::fatal_failure() const {
  std::lock_guard lock(mutex_);
  return fatal_failure_;
}

std::vector<Failure> Engine::failures() const {
  std::lock_guard lock(mutex_);
  return failures_;
}

std::vector<int> Engine::failed_ranks() const {
  std::lock_guard lock(mutex_);
  return failed_ranks_;
}

bool Engine::failed(int rank) const noexcept {
  return std::ranges::find(failures_, rank, &Failure::rank) != failures_.end();
}

void Engine::expect_all_ranks(const Call& call) const {
  if (failures_.empty() || !call.needs_all_ranks()) return;
  fail(Status::peer, failures_.front().sentence, "; this rank was in ", call.describe(), ", which needs all ranks");
}

/// Whether the peer of the wait has failed, or any rank of a call that needs all.
bool Engine::awaits_failed_rank(const Wait& wait) const noexcept {
  return !failures_.empty() && (wait.call_.needs_all_ranks() || failed(wait.transfer_.peer));
}

// ---- Lost connections ----------------------------------------------------------------------------------------------

/// Whether a transfer has failed for a reason that only the lifelines can tell. A lost connection does not say which
/// rank is to blame: a survivor that gives up because another rank has died closes its connections, too. Nor does an
/// error of the system: the shared memory of a rank that has died can no longer be opened.
bool Engine::in_doubt(const Transfer& transfer) const noexcept {
  const bool may_be_a_death = transfer.status == Status::peer || transfer.status == Status::system;
  return transfer.state == Transfer::State::done && may_be_a_death && lifelines_ != nullptr &&
         !has_failed_.load(std::memory_order_relaxed) && !failed(transfer.peer);
}

/// Both ends of a connection notice its loss at about the same time. The higher rank waits longer, so that the two do
/// not report each other as dead.
bool Engine::is_doubt_over(int peer, Clock::duration waited) const noexcept {
  const int turns = options_.survives && peer < options_.rank ? 3 : 1;
  return waited > turns * with_delays(kDoubtInterval) && endpoint_.link() != OwnLink::in_doubt;
}

void Engine::end_doubts(Clock::time_point now) {
  for (Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    if (in_doubt(wait->transfer_) && is_doubt_over(wait->transfer_.peer, now - wait->since_)) make_ready(*wait);
  }
}

/// The peer may wait for a message that was lost, while this rank waits for a third rank.
void Engine::check_lost_peers(Clock::time_point now) {
  if (has_failed_.load(std::memory_order_relaxed)) return;
  while (const std::optional<int> peer = endpoint_.take_lost_peer()) lost_peers_.emplace_back(*peer, now);
  for (int rank = 0; !lost_peers_.empty() && rank < lifelines_->size(); ++rank) {
    if (lifelines_->farewell_of(rank)) endpoint_.forget(rank);
  }
  std::erase_if(lost_peers_, [this](const auto& lost) {
    return failed(lost.first) || !lifelines_->has_reached(lost.first) || lifelines_->farewell_of(lost.first);
  });
  for (const auto& [peer, since] : lost_peers_) {
    if (is_doubt_over(peer, now - since)) return on_failure(failure_of_connection(peer, Status::peer));
  }
}

/// The ranks that go on must not take the word of a rank that is cut off itself.
Failure Engine::failure_of_connection(int peer, Status status) const {
  if (!halted_ && !failed(peer) && endpoint_.link() == OwnLink::down) {
    return {rank(), Status::peer, sentence("rank ", rank(), ": connection lost, since its RDMA link is down")};
  }
  const char* const what = status == Status::peer ? ": connection lost" : ": transfer failed";
  return {peer, status, sentence("rank ", peer, what, ", as rank ", rank(), " reports")};
}

/// A rank that has destroyed its communicator joins no further call.
void Engine::check_farewells(Clock::time_point now) {
  for (const Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    if (!wait->call_.awaits_ranks() || !wait->call_.needs_all_ranks() || wait->queued_) continue;
    const std::optional<Clock::time_point> farewell = lifelines_->farewell_of(wait->transfer_.peer);
    if (!farewell || now - std::max({*farewell, wait->since_, timeouts_from_}) < with_delays(kLastMessages)) continue;
    return on_failure({wait->transfer_.peer, Status::peer,
                       sentence("rank ", wait->transfer_.peer, " has destroyed its communicator, and rank ",
                                options_.rank, " waits for it in ", wait->call_.describe())});
  }
}

}  // namespace gossamer
