#include "lib/pool/pool_stream.hpp"

#include "lib/team/team_call.hpp"

namespace gossamer {
namespace {

/// Rows that are under way can no longer be dropped, so a message is no longer than the shortest queue.
std::size_t rows_in_message(const PoolSpec& spec, const PoolRanks& ranks) noexcept {
  constexpr std::size_t kMaxMessageBytes = std::size_t{1} << 20;
  return std::clamp<std::size_t>(kMaxMessageBytes / spec.row_bytes, 1, ranks.min_queue_rows);
}

}  // namespace

PoolStream::PoolStream(const Setup& setup)
    : team_(setup.team),
      spec_(setup.spec),
      watch_(setup.watch),
      name_(setup.name),
      publisher_(setup.ranks.first_trainer),
      taken_(spec_.row_bytes),
      moved_(*team_.engine),
      shared_{*team_.engine,
              Tag::id_of(name_),
              spec_.row_bytes,
              rows_in_message(spec_, setup.ranks),
              sizeof(std::uint64_t) + setup.ranks.model_bytes,
              model_tree(team_.rank, team_.size, publisher_, setup.ranks.fetchers)} {
  Call call(*team_.engine, name_);
  team_.engine->run(call, open(call, deal_hops(team_.rank, setup.ranks.capacities), setup.random));
}

PoolStream::~PoolStream() {
  if (const std::optional<Error> error = error_of([this] { stop(); })) team_.engine->abort(*error);
}

// ---- The driving thread ---------------------------------------------------------------------------------------------

Task PoolStream::open(Call& call, std::vector<DealHop> routes, RandomStream random) {
  const Lock lock(mutex_);
  try {
    queues_.emplace_back(spec_.row_bytes);
    for (DealHop& route : routes) {
      // Deals in lock-step count their uses of the random numbers from 0.
      hops_.emplace_back(shared_, std::move(route), CounterRandom(random, UINT64_MAX - hops_.size()));
      queues_.emplace_back(spec_.row_bytes);
    }
    advance();
    call.engine.add_handler(*this);
  } catch (...) {
    hops_.clear();
    throw;
  }
  call.engine.hold(Engine::Idling::sleeps);
  is_open_ = true;
  co_return;
}

Task PoolStream::close(CoroutineHome& /*home*/) {
  const Lock lock(mutex_);
  team_.engine->remove_handler(*this);
  team_.engine->release(Engine::Idling::sleeps);
  failed_flight_ = nullptr;
  hops_.clear();
  queues_.clear();
  is_open_ = false;
  co_return;
}

bool PoolStream::on_progress() {
  try {
    const Lock lock(mutex_);
    if (!advance()) return false;
  } catch (...) {
    team_.engine->tell_others_of_exception();
  }
  moved_.raise();
  return true;
}

bool PoolStream::advance() {
  if (failed_flight_ != nullptr) return false;
  bool has_moved = false;
  for (StreamHop& hop : hops_) {
    has_moved |= hop.poll();
    if (has_moved) failed_flight_ = hop.failed_flight();
    if (failed_flight_ != nullptr) return true;
  }
  const bool gives = spec_.capacity == 0;
  bool is_last = has_finished_ || !gives;
  for (std::size_t hop = 0; hop < hops_.size(); ++hop) {
    const bool ends_here = hop + 1 == hops_.size();
    has_moved |= hops_[hop].send_rows(queues_[hop], is_last);
    has_moved |= hops_[hop].receive_rows(queues_[hop + 1], ends_here ? spec_.capacity : shared_.message_rows);
    is_last = hops_[hop].has_received_all();
  }
  bool is_stopped = has_finished_ || gives;
  for (std::size_t hop = hops_.size(); hop-- > 0;) {
    has_moved |= hops_[hop].pass_upstream(is_stopped);
    is_stopped = hops_[hop].have_trainers_finished(is_stopped);
  }
  if (gives) have_others_finished_ = is_stopped;
  return has_moved;
}

/// Returns nothing if all links are closed.
std::optional<int> PoolStream::awaited_peer() const {
  for (const auto peer_of : {&StreamHop::slow_peer, &StreamHop::open_peer}) {
    for (const StreamHop& hop : hops_) {
      if (const std::optional<int> peer = (hop.*peer_of)()) return peer;
    }
  }
  return std::nullopt;
}

bool PoolStream::has_all_rows() const {
  return hops_.back().has_received_all();
}

/// Each message lets the timeout begin anew. The engine finds out why a transfer has failed, when that is awaited.
Task PoolStream::watch(Call& call, FunctionRef<bool()> is_over) {
  for (;;) {
    Flight* failed = nullptr;
    {
      const Lock lock(mutex_);
      failed = failed_flight_;
      if (failed == nullptr && is_over()) break;
      moved_.blame(awaited_peer().value_or(team_.rank));
    }
    moved_.expect();
    Wait wait = failed != nullptr ? failed->done(call) : moved_.raised(call);
    co_await wait;
  }
}

// ---- The program's threads ------------------------------------------------------------------------------------------

void PoolStream::wait_until(const char* operation, const char* awaited, FunctionRef<bool()> is_over) {
  const std::lock_guard one_at_a_time(wait_mutex_);
  team_.expect_working();
  Call call(*team_.engine, name_);
  call.begin(operation, Tag());
  call.at(awaited, 0, 1);
  const TimeBlocked::Span blocked(team_.observations->blocked);
  team_.engine->run(call, watch(call, is_over));
}

/// Without a progress thread, one turn reads the peers' answers and sends, and the next sorts the rows that then fit.
void PoolStream::make_progress() {
  if (team_.config.progress_thread) return team_.sleeper->wake();
  team_.engine->progress();
  team_.engine->progress();
}

void PoolStream::expect_working() {
  const bool has_failed = [this] {
    const Lock lock(mutex_);
    return failed_flight_ != nullptr;
  }();
  if (has_failed) wait_until("stream", "lost connection,", [] { return true; });
  team_.expect_working();
}

void PoolStream::stop() {
  CoroutineHome home;
  if (is_open_) team_.engine->run(home, close(home));
}

void PoolStream::give(RowQueue& rows) {
  const std::size_t bound = spec_.queue_bound();
  for (bool has_waited = false;; has_waited = true) {
    expect_working();
    std::size_t dropped = 0;
    std::size_t queued = 0;
    {
      const Lock lock(mutex_);
      RowQueue& queue = queues_.front();
      if (spec_.drops) {
        dropped = std::max(queue.size() + rows.size(), bound) - bound;
        const std::size_t old = std::min(dropped, queue.size());
        queue.pop(old);
        rows.pop(dropped - old);
      }
      while (!rows.empty() && queue.size() < bound) {
        const std::size_t count = std::min(rows.front().size() / spec_.row_bytes, bound - queue.size());
        queue.push(rows.front().first(count * spec_.row_bytes));
        rows.pop(count);
      }
      queued = queue.size();
    }
    make_progress();
    watch_.note_drop(dropped);
    if (spec_.queue_rows == 0) watch_.note_bytes(queued * spec_.row_bytes);
    if (rows.empty()) return;
    if (!has_waited) watch_.note_wait();
    wait_until("deal", "waiting for room,", [&] {
      mutex_.assume_held();
      return queues_.front().size() < bound;
    });
  }
}

/// Returns whether these were the last rows.
bool PoolStream::take_arrived(Keep keep) {
  if (!team_.config.progress_thread) make_progress();
  expect_working();
  bool are_last = false;
  {
    const Lock lock(mutex_);
    std::swap(taken_, queues_.back());
    are_last = has_all_rows();
  }
  if (!taken_.empty()) make_progress();
  keep(taken_);
  return are_last;
}

void PoolStream::take(Keep keep, FunctionRef<bool()> has_enough) {
  while (!take_arrived(keep)) {
    if (has_enough()) return;
    wait_until(has_ended() ? "goss_pool_finish" : "deal", "waiting for rows,", [this] {
      mutex_.assume_held();
      return !queues_.back().empty() || has_all_rows();
    });
  }
  const Lock lock(mutex_);
  have_others_finished_ = true;
}

void PoolStream::finish(Keep keep) {
  if (!is_open_) return;
  {
    const Lock lock(mutex_);
    has_finished_ = true;
  }
  make_progress();
  if (spec_.capacity > 0) take(keep, [] { return false; });
  wait_until("goss_pool_finish", "last messages,", [this] {
    mutex_.assume_held();
    return !awaited_peer();
  });
  stop();
}

bool PoolStream::has_ended() {
  if (!team_.config.progress_thread) make_progress();
  expect_working();
  const Lock lock(mutex_);
  return has_finished_ || have_others_finished_;
}

// ---- Models ---------------------------------------------------------------------------------------------------------

void PoolStream::expect_model(std::size_t bytes, bool is_published) const {
  if (is_published && team_.rank != publisher_) {
    fail(Status::argument, "rank ", team_.rank, " cannot publish a model: call goss_pool_publish on rank ", publisher_,
         ", the first rank with a capacity");
  }
  if (!is_published && spec_.capacity > 0) {
    fail(Status::argument, "rank ", team_.rank, " is a trainer, and gets no model: fetch on ranks with the capacity 0");
  }
  if (spec_.model_bytes == 0) fail(Status::argument, "this rank has made the pool without a model: set model_bytes");
  if (bytes != spec_.model_bytes) {
    fail(Status::argument, "the model has ", bytes, " bytes, and the pool was made for ", spec_.model_bytes);
  }
}

void PoolStream::publish(Bytes model) {
  expect_working();
  const auto message = std::make_shared<MessageBuffer>(team_.engine->memory(), sizeof model_number_ + model.size());
  std::ranges::copy(model, &message->bytes()[sizeof model_number_]);
  {
    const Lock lock(mutex_);
    if (has_finished_) fail(Status::argument, "this rank has finished: publish the last model before goss_pool_finish");
    ByteWriter(message->bytes()).put(++model_number_);
    shared_.newest_model = message;
  }
  make_progress();
}

bool PoolStream::fetch(FunctionRef<void(Bytes)> copy) {
  if (!team_.config.progress_thread) make_progress();
  expect_working();
  const ModelMessage newest = [this] {
    const Lock lock(mutex_);
    return shared_.newest_model;
  }();
  const std::uint64_t number = newest ? ByteReader(newest->bytes()).get<std::uint64_t>() : 0;
  if (number <= model_number()) return false;
  copy(newest->bytes().subspan(sizeof number));
  const Lock lock(mutex_);
  model_number_ = std::max(model_number_, number);
  return true;
}

std::uint64_t PoolStream::model_number() const {
  const Lock lock(mutex_);
  return model_number_;
}

Traffic PoolStream::take_traffic() {
  const Lock lock(mutex_);
  return std::exchange(shared_.traffic, {});
}

}  // namespace gossamer
