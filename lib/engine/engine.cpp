#include "lib/engine/engine.hpp"

#include <poll.h>
#include <sched.h>
#include <sys/epoll.h>

#include <algorithm>
#include <array>
#include <cassert>
#include <cerrno>
#include <climits>
#include <cstring>
#include <utility>

#include "base/start_thread.hpp"
#include "lib/engine/call.hpp"
#include "lib/engine/data_error.hpp"
#include "lib/membership/control_messages.hpp"

namespace gossamer {
namespace {

// A call may wait for more urgent ones for this part of the timeout. Other ranks wait for it meanwhile.
constexpr double kPatience = 0.1;
constexpr auto kStartingTime = std::chrono::microseconds(100);  // A turn starts jobs for so long.

constexpr int kSleepMilliseconds = 5;
constexpr int kSleepMillisecondsOfHolds = 100;  // Each waking takes the core from a program that computes.
constexpr int kSleepMillisecondsBeforeHook = 1;
constexpr auto kSleepBetweenPolls = std::chrono::microseconds(20);  // It applies while a handler must poll.

// A check walks all waits several times. With thousands of waits the checks are rarer, or they would leave no time for
// the calls.
constexpr auto kCheckInterval = std::chrono::milliseconds(5);
constexpr auto kCheckIntervalOfWait = std::chrono::microseconds(5);
constexpr auto kMaxCheckInterval = std::chrono::milliseconds(200);
// The control connections may take so long to say why a connection was lost.
constexpr auto kDoubtInterval = std::chrono::milliseconds(500);
// The last messages of a rank that has said farewell may take so long.
constexpr auto kLastMessages = std::chrono::seconds(3);

constexpr const char* kNoWords = "out of memory";  // A string holds so few letters without an allocation.

int checked(int result, const char* call) {
  if (result < 0) fail(Status::system, call, " failed: ", std::strerror(errno));
  return result;
}

void watch(const Fd& epoll, int fd) {
  if (!epoll.valid() || fd < 0) return;
  epoll_event event{};
  event.events = EPOLLIN;
  event.data.fd = fd;
  checked(epoll_ctl(epoll.get(), EPOLL_CTL_ADD, fd, &event), "epoll_ctl");
}

/// For less than a second. epoll_wait() counts only whole milliseconds.
void await_events(const Fd& epoll, std::chrono::nanoseconds longest) noexcept {
  pollfd events{.fd = epoll.get(), .events = POLLIN, .revents = 0};
  const timespec time{.tv_sec = 0, .tv_nsec = longest.count()};
  ::ppoll(&events, 1, &time, nullptr);
}

}  // namespace

Engine::Engine(MessageMemory& memory, Endpoint& endpoint, FailureDetector* detector, const Options& options)
    : memory_(memory),
      endpoint_(&endpoint),
      detector_(detector),
      options_(options),
      schedule_(std::chrono::duration_cast<Clock::duration>(Seconds(kPatience * options.timeout_seconds))),
      timeouts_(options.rank, options.call_timeout_seconds, detector, waiting_) {
  if (VirtualTime::active() != nullptr) return;  // A simulated rank has no descriptors and no threads.
  epoll_ = Fd(checked(epoll_create1(EPOLL_CLOEXEC), "epoll_create1"));
  options_.sleeper->add_to(epoll_.get());
  watch(epoll_, endpoint_->event_fd());
  if (detector_ != nullptr) watch(epoll_, detector_->wait_fd());
  if (options_.progress_thread) progress_ = start_thread("for progress=thread", [this] { progress_loop(); });
}

Engine::~Engine() {
  if (progress_.joinable()) {
    {
      const Lock lock(mutex_);
      stopping_ = true;
    }
    work_available_.notify_all();
    options_.sleeper->wake();
    progress_.join();
  }
  if (has_failed_.load()) halt_endpoint();  // Else it would wait for peers that are gone.
}

void Engine::switch_to(Endpoint& endpoint) {
  watch(epoll_, endpoint.event_fd());
  endpoint_ = &endpoint;
  reads_peers_memory_ = endpoint.reads_peers_memory();
}

// ---- Jobs ----------------------------------------------------------------------------------------------------------

bool Job::notify(std::function<void(Status)> tell) {
  if (tell_) return false;
  tell_ = std::move(tell);
  Notified before = Notified::nobody;
  if (!notified_.compare_exchange_strong(before, Notified::somebody, std::memory_order_acq_rel)) tell_(status);
  return true;
}

/// The engine calls this when the job has ended, before its owner hears of it.
void Job::tell() {
  if (notified_.exchange(Notified::ended, std::memory_order_acq_rel) == Notified::somebody) tell_(status);
}

Task Engine::run_job(CoroutineHome&, Job& job, Task body) {
  try {
    co_await body;
    job.status = Status::ok;
  } catch (const Error& error) {
    end_with(job, error);
  } catch (...) {
    end_with(job, current_error());
  }
  job.next = finished_;
  finished_ = &job;
}

void Engine::end_with(Job& job, const Error& error) noexcept {
  job.status = error.status();
  try {
    job.sentence = error.what();
  } catch (const std::bad_alloc&) {
    job.sentence = kNoWords;
  }
  if (!is_about_data(error)) tell_others(error.status(), error.what());  // Else they notice the failure by themselves.
}

void Engine::tell_others(Status status, std::string_view why) noexcept {
  if (status != Status::numeric && (status != Status::peer || !options_.survives)) fail_here(status, why);
}

void Engine::tell_others_of_exception() noexcept {
  const Error error = current_error();
  tell_others(error.status(), error.what());
}

void Engine::submit(Job& job, CoroutineHome& home, Task body, bool wait_follows) {
  job.task = run_job(home, job, std::move(body));  // If this throws, the job stays done.
  job.done.store(false, std::memory_order_relaxed);
  job.tell_ = nullptr;
  job.notified_.store(Job::Notified::nobody, std::memory_order_relaxed);
  bool wake_driver = false;
  bool wake_progress = false;
  {
    const Lock lock(mutex_);
    job.next = submitted_.load(std::memory_order_relaxed);
    submitted_.store(&job, std::memory_order_release);
    active_jobs_.fetch_add(1);
    wake_driver = is_driven_;
    wake_progress = !wait_follows && !is_driven_ && callers_ == 0 && options_.progress_thread;
  }
  if (wake_driver) options_.sleeper->wake();
  if (wake_progress) work_available_.notify_one();
}

void Engine::run(CoroutineHome& home, Task body, Idling idling) {
  Job job;
  submit(job, home, std::move(body), true);
  if (idling == Idling::sleeps) ++sleepy_callers_;
  wait(job);
  if (idling == Idling::sleeps) --sleepy_callers_;
  job.task = Task();
  if (job.status != Status::ok) throw Error(job.status, job.sentence);
}

/// A job that starts may check its data for NaN. So of many jobs only some start in each turn: the messages of the
/// first ones are then under way while the next ones check.
bool Engine::start_submitted() {
  if ((to_start_ == nullptr && !take_submitted()) || batch_.has_enough()) return false;
  const auto start_first = [this] {
    Job* const job = to_start_;
    to_start_ = job->next;
    job->task.start();
  };
  has_worked_ = true;
  start_first();
  if (to_start_ == nullptr || batch_.has_enough()) return true;
  const Clock::time_point until = Clock::now() + kStartingTime;
  do start_first();
  while (to_start_ != nullptr && !batch_.has_enough() && Clock::now() < until);
  return true;
}

bool Engine::take_submitted() {
  if (submitted_.load(std::memory_order_acquire) == nullptr) return false;
  Job* newest = nullptr;
  {
    const Lock lock(mutex_);
    newest = submitted_.load(std::memory_order_relaxed);
    submitted_.store(nullptr, std::memory_order_relaxed);
  }
  while (newest != nullptr) {
    Job* const next = newest->next;
    newest->next = to_start_;
    to_start_ = newest;
    newest = next;
  }
  return true;
}

bool Engine::publish_finished() {
  if (finished_ == nullptr) return false;
  if (has_failed_.load(std::memory_order_relaxed)) halt_endpoint();
  for (Job* job = std::exchange(finished_, nullptr); job != nullptr;) {
    Job* next = job->next;
    assert(active_jobs_ > 0 && !job->done);
    active_jobs_.fetch_sub(1);
    job->tell();
    job->done.store(true, std::memory_order_release);  // From here on its owner may destroy the job.
    job = next;
  }
  if (callers_ > 0) {
    const Lock lock(mutex_);
    driver_left_.notify_all();
  }
  return true;
}

/// The endpoint halts before a caller hears that its call has failed, since the caller may then free the call's
/// buffers.
void Engine::halt_endpoint() noexcept {
  if (std::exchange(halted_, true)) return;
  if (detector_ == nullptr) announce_by_endpoint();
  endpoint_->halt();
}

// ---- Coroutines that wait ------------------------------------------------------------------------------------------

void Engine::on_transfer(Transfer& transfer) noexcept {
  if (transfer.context == nullptr) return;
  Wait& wait = *static_cast<Wait*>(transfer.context);
  if (wait.engine_.in_doubt(transfer)) {
    wait.since_ = Clock::now();
  } else {
    wait.engine_.make_ready(wait);
  }
}

void Engine::make_ready(Wait& wait) noexcept {
  if (std::exchange(wait.queued_, true)) return;
  (ready_last_ == nullptr ? ready_first_ : ready_last_->next_ready_) = &wait;
  ready_last_ = &wait;
}

bool Engine::resume_ready() {
  if (ready_first_ == nullptr) return false;
  has_worked_ = true;
  while (ready_first_ != nullptr) {
    Wait* wait = ready_first_;
    ready_first_ = wait->next_ready_;
    if (ready_first_ == nullptr) ready_last_ = nullptr;
    wait->waiter_.resume();
  }
  return true;
}

// ---- Turns of the driving thread -----------------------------------------------------------------------------------

bool Engine::turn() {
  const bool has_started = start_submitted();
  return advance() || has_started;
}

/// A program that polls may not come back soon, so no work stays behind. Work that arises meanwhile is done at once.
void Engine::finish_batch() {
  if (batch_.empty()) return;
  is_batching_ = false;
  advance();
  is_batching_ = true;
}

/// Lets the jobs go on that have started.
bool Engine::advance() {
  bool busy = move_messages();
  busy |= call_handlers();
  busy |= resume_ready();
  if (!batch_.empty()) {
    batch_.run();
    resume_ready();
    busy = true;
  }
  // Calls that wait only for their own sends go on in this turn. No send stays behind when a job is published.
  if (sends_may_wait_) {
    busy |= move_messages();
    busy |= resume_ready();
  }
  if (sends_may_wait_) busy |= move_messages();
  busy |= publish_finished();
  return busy;
}

bool Engine::move_messages() {
  sends_may_wait_ = false;
  if (halted_ || !endpoint_->progress()) return false;
  silent_ = false;
  return true;
}

bool Engine::spin_for(const Flight& flight) {
  backoff_.reset();
  while (flight.under_way()) {
    move_messages();
    if (flight.under_way() && !backoff_.spins(false)) return false;
  }
  return !flight.has_failed();
}

bool Engine::call_handlers() {
  bool busy = false;
  for (std::size_t i = 0; i < handlers_.size() && !has_failed_.load(std::memory_order_relaxed); ++i)
    busy |= handlers_[i]->on_progress();
  has_worked_ |= busy;
  return busy;
}

template <typename Predicate>
void Engine::drive(Predicate&& finished) {
  backoff_.reset();
  unsigned busy_turns = 0;
  while (!finished()) {
    if (turn()) {
      backoff_.reset();
      if (++busy_turns % 16 == 0) check_peers(Clock::now());
    } else {
      idle();
    }
  }
  if (!options_.progress_thread) finish_batch();
}

void Engine::idle() {
  const int sleepy_callers = sleepy_callers_.load(std::memory_order_relaxed);
  const int sleepy_jobs = sleepy_holds_.load(std::memory_order_relaxed) + sleepy_callers;
  const bool is_sleepy = sleepy_jobs > 0 && sleepy_jobs == active_jobs_ && callers_ == sleepy_callers;
  // A simulated rank that spins keeps all other ranks from running.
  const bool is_simulated = VirtualTime::active() != nullptr;
  // Threads that yield keep their core busy, and so the scheduler brings it no thread that has work.
  const bool is_crowded_thread = options_.are_threads && !options_.has_core;
  const bool sleeps_at_once =
      is_sleepy || (!options_.shares_host && schedule_.is_far()) || is_simulated || is_crowded_thread;
  if (backoff_.spins(sleeps_at_once)) return;
  const Clock::time_point now = Clock::now();
  check_peers(now);
  if (check_deadlock(now)) return;
  const Backoff::Action action = backoff_.choose(now, sleeps_at_once, callers_ > 0);
  if (action == Backoff::Action::spin || ready_first_ != nullptr) return;
  if (action == Backoff::Action::sleep) return sleep(backoff_.waited(now));
  call_idle_hook(backoff_.waited(now));
  sched_yield();
  backoff_.note_yield(Clock::now() - now);
}

/// The progress thread calls no hook: the program may be ending its MPI meanwhile.
bool Engine::call_idle_hook(Clock::duration waited) const noexcept {
  if (waited < IdleHook::kInterval || !options_.idle_hook || callers_ == 0) return false;
  options_.idle_hook();
  return true;
}

void Engine::sleep(Clock::duration waited) {
  const bool has_called_hook = call_idle_hook(waited);
  options_.sleeper->begin();
  if (submitted_.load() == nullptr && !call_handlers() && (halted_ || endpoint_->arm())) {
    if (VirtualTime* const simulated = VirtualTime::active()) {
      simulated->sleep(std::chrono::milliseconds(kSleepMilliseconds), options_.sleeper->asleep());
    } else {
      std::array<epoll_event, 4> events;
      const bool polls = std::ranges::any_of(handlers_, &ProgressHandler::must_poll);
      int milliseconds = 0;
      if (polls) {
        std::this_thread::sleep_for(kSleepBetweenPolls);
      } else if (has_called_hook) {
        await_events(epoll_, IdleHook::kInterval);
      } else if (sleepy_holds_ > 0 && sleepy_holds_ == active_jobs_ && callers_ == 0 && !stopping_) {
        milliseconds = kSleepMillisecondsOfHolds;  // Whoever changes these values from now on wakes this thread.
      } else {
        milliseconds = options_.idle_hook && callers_ > 0 ? kSleepMillisecondsBeforeHook : kSleepMilliseconds;
      }
      const int count = epoll_wait(epoll_.get(), events.data(), static_cast<int>(events.size()), milliseconds);
      // The detector's descriptor stays ready, so the thread would spin until the next check.
      for (const epoll_event& event : std::span(events).first(static_cast<std::size_t>(std::max(count, 0)))) {
        if (detector_ != nullptr && event.data.fd == detector_->wait_fd()) read_detector();
      }
    }
  }
  options_.sleeper->end();
}

// ---- Who drives ----------------------------------------------------------------------------------------------------

/// The calling thread has the role of the driving thread while this object lives. The mutex is held at both ends of
/// that time.
class Engine::Driving {
 public:
  explicit Driving(Engine& engine) GOSSAMER_REQUIRES(engine.mutex_) : engine_(engine) {
    assert(!engine_.is_driven_);
    engine_.is_driven_ = true;
  }
  ~Driving() {
    engine_.is_driven_ = false;
    engine_.driver_left_.notify_all();
  }
  Driving(Driving&&) = delete;

 private:
  Engine& engine_;
};

/// An exception ends the communicator, and does not reach the caller: the engine still refers to the callers' jobs, and
/// the progress thread has no caller. Further turns then end all jobs.
template <typename Work>
void Engine::as_driver(const Work& work) {
  const Driving driving(*this);
  const Unlock unlock(mutex_);
  try {
    work();
  } catch (...) {
    const Error error = current_error();
    fail_here(error.status(), error.what());
    halt_endpoint();
  }
}

/// Waits for a moment at most, until no thread drives or the job `unless` is done.
void Engine::await_driver(Lock& lock, const Job* unless) {
  const auto is_over = [&] {
    mutex_.assume_held();
    return !is_driven_ || (unless != nullptr && unless->done.load(std::memory_order_acquire));
  };
  if (options_.idle_hook.wait_for(driver_left_, lock, Seconds(kInterruptionSeconds), is_over)) return;
  const Unlock unlock(mutex_);
  if (is_interrupted()) is_caller_interrupted_.store(true, std::memory_order_relaxed);
}

void Engine::wait(Job& job) {
  if (job.done.load(std::memory_order_acquire)) return;
  bool has_more = false;
  {
    Lock lock(mutex_);
    ++callers_;
    Waiter waiter{job, waiters_};
    waiters_ = &waiter;
    while (!job.done.load(std::memory_order_acquire)) {
      if (is_driven_) {
        options_.sleeper->wake();  // The progress thread stops driving when a caller can.
        await_driver(lock, &job);
        continue;
      }
      as_driver([&] { drive([&job] { return job.done.load(std::memory_order_acquire); }); });
    }
    Waiter** link = &waiters_;
    while (*link != &waiter) link = &(*link)->next;
    *link = waiter.next;
    has_more = --callers_ == 0 && active_jobs_.load() > 0;
  }
  if (has_more) work_available_.notify_one();
}

std::optional<int> Engine::wait_while_answered(Job& job, double seconds, bool awaits_own_calls,
                                               FunctionRef<bool()> is_hopeless) {
  const Clock::time_point start = Clock::now();
  std::optional<int> silent;
  const auto is_stuck = [&] {
    silent.reset();
    if (is_hopeless && !halted_ && is_hopeless()) seconds = 0;
    if (awaits_own_calls && seconds_since(start) < seconds) return false;
    for (const Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
      if (!is_other_rank(wait->transfer_.peer)) continue;
      if (seconds_since(std::max(start, wait->since_)) < seconds) return false;
      silent = wait->transfer_.peer;
    }
    return std::ranges::none_of(handlers_, &ProgressHandler::must_poll);  // Such a handler waits for a GPU.
  };
  const auto is_done = [&] { return job.done.load(std::memory_order_acquire); };
  if (is_done()) return std::nullopt;
  const auto work = [&] {
    drive([&] { return is_done() || (is_stuck() && !turn() && is_stuck()); });
    if (silent && !is_done()) timeouts_.count_from(Clock::now());
  };
  drive_alone(work, &job);
  return is_done() ? std::nullopt : silent;
}

template <typename Work>
void Engine::drive_unless_driven(const Work& work) {
  const Lock lock(mutex_);
  if (is_driven_) return;
  as_driver(work);
  work_available_.notify_one();  // Jobs may have been submitted meanwhile.
}

void Engine::progress() {
  drive_unless_driven([this] {
    turn();
    finish_batch();
    const Clock::time_point now = Clock::now();
    check_peers(now);
    check_deadlock(now);
  });
}

void Engine::poll_failures() {
  if (detector_ != nullptr) drive_unless_driven([this] { read_detector(); });
}

void Engine::hold(Idling idling) {
  if (idling == Idling::sleeps) sleepy_holds_.fetch_add(1);
  active_jobs_.fetch_add(1);
  const Lock lock(mutex_);
  if (callers_ == 0 && !is_driven_) work_available_.notify_one();
}

void Engine::release(Idling idling) noexcept {
  if (idling == Idling::sleeps) sleepy_holds_.fetch_sub(1);
  active_jobs_.fetch_sub(1);
}

void Engine::linger(double seconds, FunctionRef<bool()> finished) {
  const Deadline deadline = Deadline::in(seconds);
  drive_alone([&] { drive([&] { return finished() || has_failed_.load() || deadline.expired(); }); });
}

void Engine::abort(const Failure& failure) {
  drive_alone([&] {
    fail_all(failure);
    halt_endpoint();
  });
}

void Engine::abort(const Error& own) noexcept {
  drive_alone([&] {
    fail_here(own.status(), own.what());
    halt_endpoint();
  });
}

/// Leaves the work out if another thread ends the job `unless` meanwhile.
void Engine::drive_alone(FunctionRef<void()> work, const Job* unless) {
  Lock lock(mutex_);
  ++callers_;
  if (is_driven_) options_.sleeper->wake();
  while (is_driven_ && (unless == nullptr || !unless->done)) await_driver(lock, unless);
  if (!is_driven_) as_driver(work);
  --callers_;
  work_available_.notify_one();  // Jobs may have been submitted meanwhile.
}

void Engine::progress_loop() {
  Lock lock(mutex_);
  while (!stopping_) {
    if (active_jobs_.load() > 0 && !is_driven_ && callers_ == 0) {
      as_driver([this] { drive([this] { return active_jobs_.load() == 0 || callers_ > 0 || stopping_; }); });
    } else {
      work_available_.wait(lock);
    }
  }
}

// ---- Failures ------------------------------------------------------------------------------------------------------

void Engine::check_peers(Clock::time_point now) {
  if (now < next_check_) return;
  Clock::duration interval{};
  for (const Wait* wait = waiting_; wait != nullptr; wait = wait->next_) interval += kCheckIntervalOfWait;
  next_check_ = now + std::clamp<Clock::duration>(interval, kCheckInterval, kMaxCheckInterval);
  timeouts_.on_driven(now);
  schedule_.check(now, std::exchange(silent_, true));
  if (detector_ != nullptr) read_detector();
  if (!halted_) timeouts_.look_for_long_messages(*endpoint_, now);
  timeouts_.count_answers(now);
  end_doubts(now);
  if (detector_ != nullptr) check_lost_peers(now);
  detector_ != nullptr ? check_farewells(now) : check_departures(now);
  if (has_failed_.load(std::memory_order_relaxed)) return;
  if (const auto failure = timeouts_.check(now, with_delays(Timeouts::kRollCallInterval))) fail_all(*failure);
  if (now - last_minded_ >= Seconds(kInterruptionSeconds)) mind_long_waits(now);
}

/// This rank knows only whom it waits for itself. To find the rank that holds up all others would take messages.
void Engine::mind_long_waits(Clock::time_point now) {
  last_minded_ = now;
  const bool is_caller_interrupted = is_caller_interrupted_.exchange(false, std::memory_order_relaxed);
  const bool program_waits =
      callers_ > 0 || !options_.progress_thread || is_awaited_outside_.load(std::memory_order_relaxed);
  if (!program_waits || VirtualTime::active() != nullptr) return;
  const std::optional<Timeouts::Silence> silence = timeouts_.longest_silence();
  if (!silence || now - silence->call.begun() < Seconds(kInterruptionSeconds)) return;
  if (callers_ > 0 && (is_caller_interrupted || is_interrupted())) {
    return fail_all({rank(), Status::peer, sentence("rank ", rank(), " was interrupted in ", silence->call.title())});
  }
  const auto whom = [&] {
    const std::uint64_t step = program_step_.load(std::memory_order_relaxed);
    const std::string where = silence->call.title() + (step == kNoStep ? "" : sentence(", step ", step));
    const int peer = silence->peer;
    if (!is_other_rank(peer)) return "work of its own, such as a further call, in " + where;
    const char* why = "that rank is late, or waits for a rank that is late";
    if (!silence->call.awaits_ranks()) why = "all ranks are in the call, so a link is slow or a rank has stopped";
    if (is_named_registration(where)) why = "a rank is late, or registers another name";
    return sentence(detector_ != nullptr ? detector_->name_of(peer) : sentence("rank ", peer), " in ", where, ": ",
                    why);
  };
  long_wait_.begin(silence->since);
  long_wait_.remind(whom, now);
}

// ---- Deadlocks -----------------------------------------------------------------------------------------------------

/// Returns whether a marker has been sent.
bool Engine::check_deadlock(Clock::time_point now) {
  if (std::exchange(has_worked_, false)) deadlock_check_.note_work(now);
  if (!deadlock_check_.is_due(now)) return false;
  if (!is_quiet()) {
    deadlock_check_.note_work(now);
    return false;
  }
  const auto stuck_in = [this]() -> std::optional<std::string> {
    if (!options_.ends_deadlocks || !blocked_callers_.are_all() || blocked_callers() == 0) return std::nullopt;
    const Call* newest = &waiting_->call_;
    for (const Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
      if (wait->call_.begun() > newest->begun()) newest = &wait->call_;
    }
    return newest->title();
  };
  if (!deadlock_check_.advance(stuck_in)) return false;
  if (const std::optional<Failure> deadlock = deadlock_check_.deadlock()) fail_all(*deadlock);
  return true;
}

bool Engine::has_work() const noexcept {
  return has_worked_ || submitted_.load() != nullptr || to_start_ != nullptr || ready_first_ != nullptr ||
         finished_ != nullptr || !batch_.empty() || schedule_.has_waiting_parts();
}

/// A call that all ranks have joined ends by itself, however slow a link is. So does a wait for a GPU.
bool Engine::is_quiet() const noexcept {
  const bool is_asked = (options_.ends_deadlocks && callers_ > 0) || options_.starts_may_block;
  if (!is_asked || waiting_ == nullptr || has_work() || has_failed_ || !lost_peers_.empty()) return false;
  for (const Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    if (!wait->call_.awaits_ranks() || wait->in_doubt()) return false;
  }
  const auto is_arriving = [this](int peer) { return endpoint_->received_from(peer).is_partial && !failed(peer); };
  return VirtualTime::active() == nullptr && std::ranges::none_of(handlers_, &ProgressHandler::must_poll) &&
         std::ranges::none_of(deadlock_check_.peers(), is_arriving);
}

int Engine::blocked_callers() const {
  const Lock lock(mutex_);
  int count = 0;
  for (const Waiter* each = waiters_; each != nullptr; each = each->next) count += each->job.done ? 0 : 1;
  return count;
}

// ---- News of failures ----------------------------------------------------------------------------------------------

/// Adds to the time that news take without delay the time for some hops on which packets have to be sent again.
Clock::duration Engine::with_delays(Clock::duration interval) const noexcept {
  constexpr int kRoundTrips = 10;
  return interval + kRoundTrips * schedule_.round_trip();
}

/// Once the communicator has failed, only the control connections tell which ranks die: all ranks then close their
/// connections of the transport.
void Engine::read_detector() {
  while (const std::optional<Failure> failure = detector_->poll()) {
    const bool is_death = failure->status == Status::peer && is_other_rank(failure->rank);
    if (has_failed_.load(std::memory_order_relaxed) && is_death) {
      const Lock lock(mutex_);
      failed_ranks_.push_back(failure->rank);
    }
    on_failure(*failure);
  }
}

/// A communicator survives the deaths of other ranks only. It does not survive being cut off from its neighbours, who
/// then report this rank as dead, nor a rank that does not answer, which may come back.
void Engine::on_failure(const Failure& failure) {
  if (has_failed_.load(std::memory_order_relaxed)) return;  // The other ranks now leave, which is no death.
  if (options_.survives && failure.status == Status::peer && is_other_rank(failure.rank)) {
    mark_failed(failure);
  } else {
    fail_all(failure);
  }
}

void Engine::mark_failed(const Failure& failure) {
  if (failed(failure.rank)) return;
  options_.before_calls_fail();
  {
    const Lock lock(mutex_);
    failures_.push_back(failure);
    failed_ranks_.push_back(failure.rank);
  }
  any_failed_.store(true, std::memory_order_release);
  endpoint_->forget(failure.rank);
  if (detector_ != nullptr && announces_failures_) detector_->announce(failure);
  for (Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    if (awaits_failed_rank(*wait)) make_ready(*wait);
  }
}

/// All waits end, or the function throws before it has changed anything.
void Engine::fail_all(const Failure& failure) {
  options_.before_calls_fail();
  {
    const Lock lock(mutex_);
    assert(fatal_failure_.has_value() == has_failed_);
    if (fatal_failure_) return;
    Failure copy = failure;
    if (failure.status == Status::peer && failure.rank >= 0) failed_ranks_.insert(failed_ranks_.begin(), failure.rank);
    fatal_failure_ = std::move(copy);
    has_failed_.store(true);
  }
  for (Wait* wait = waiting_; wait != nullptr; wait = wait->next_) make_ready(*wait);
  try {
    if (detector_ != nullptr && announces_failures_) detector_->announce(failure);
  } catch (const std::bad_alloc&) {
    // The others learn of the failure when this rank ends its communicator or its step.
  }
}

void Engine::fail_here(Status status, std::string_view why) noexcept {
  try {
    fail_all({rank(), status, sentence("rank ", rank(), ": ", why)});
  } catch (const std::bad_alloc&) {
    fail_all({rank(), Status::memory, kNoWords});
  }
}

std::optional<Failure> Engine::fatal_failure() const {
  if (!has_failed_.load()) return std::nullopt;
  const Lock lock(mutex_);
  return fatal_failure_;
}

std::vector<Failure> Engine::failures() const {
  const Lock lock(mutex_);
  return failures_;
}

std::vector<int> Engine::failed_ranks() const {
  const Lock lock(mutex_);
  return failed_ranks_;
}

bool Engine::failed(int rank) const noexcept {
  return std::ranges::find(failures_, rank, &Failure::rank) != failures_.end();
}

void Engine::expect_all_ranks(const Call& call) const {
  if (failures_.empty() || !call.needs_all_ranks()) return;
  fail(Status::peer, failures_.front().sentence, "; this rank was in ", call.describe(), ", which needs all ranks");
}

/// Returns whether the peer of the wait has failed, or any rank of a call that needs all.
bool Engine::awaits_failed_rank(const Wait& wait) const noexcept {
  return !failures_.empty() && (wait.call_.needs_all_ranks() || failed(wait.transfer_.peer));
}

// ---- Lost connections ----------------------------------------------------------------------------------------------

/// Returns whether a transfer has failed for a reason that only the control connections can tell. A lost connection
/// does not say which rank is to blame: a survivor that gives up because another rank has died closes its connections,
/// too. Nor does an error of the system: the shared memory of a rank that has died can no longer be opened.
bool Engine::in_doubt(const Transfer& transfer) const noexcept {
  const bool may_be_a_death = transfer.status == Status::peer || transfer.status == Status::system;
  return transfer.state == Transfer::State::done && may_be_a_death && detector_ != nullptr &&
         !has_failed_.load(std::memory_order_relaxed) && !failed(transfer.peer);
}

/// Both ends of a connection notice its loss at about the same time. The higher rank waits longer, so that the two do
/// not report each other as dead.
bool Engine::is_doubt_over(int peer, Clock::duration waited) const noexcept {
  const int turns = options_.survives && peer < options_.rank ? 3 : 1;
  return waited > turns * with_delays(kDoubtInterval) && endpoint_->link() != OwnLink::in_doubt;
}

void Engine::end_doubts(Clock::time_point now) {
  for (Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    if (in_doubt(wait->transfer_) && is_doubt_over(wait->transfer_.peer, now - wait->since_)) make_ready(*wait);
  }
}

/// The peer may wait for a message that was lost, while this rank waits for a third rank.
void Engine::check_lost_peers(Clock::time_point now) {
  if (has_failed_.load(std::memory_order_relaxed)) return;
  while (const std::optional<int> peer = endpoint_->take_lost_peer()) lost_peers_.emplace_back(*peer, now);
  for (int rank = 0; !lost_peers_.empty() && rank < detector_->size(); ++rank) {
    if (detector_->farewell_of(rank)) endpoint_->forget(rank);
  }
  std::erase_if(lost_peers_, [this](const auto& lost) {
    return failed(lost.first) || !detector_->has_reached(lost.first) || detector_->farewell_of(lost.first);
  });
  for (const auto& [peer, since] : lost_peers_) {
    if (is_doubt_over(peer, now - since)) return on_failure(failure_of_connection(peer, Status::peer));
  }
}

/// Without control connections the endpoint carries the news. Of a timeout the peers need not hear, since each peer has
/// a timeout of its own.
void Engine::announce_by_endpoint() noexcept {
  static_assert(control_wire::kLargestNews <= kLongestCause);
  std::vector<std::byte> news;
  try {
    const Lock lock(mutex_);
    if (!fatal_failure_ || fatal_failure_->status == Status::timeout) return;
    news = control_wire::encode(*fatal_failure_);
  } catch (const std::bad_alloc&) {
    // The peers then report a lost connection.
  }
  endpoint_->announce_failure(news);
}

std::optional<Failure> Engine::announced_by(int peer) const {
  const Bytes news = halted_ ? Bytes() : endpoint_->cause_of(peer);
  if (news.empty()) return std::nullopt;
  return control_wire::decode_failure(news, INT_MAX);  // No stranger can write to these transports.
}

/// The ranks that go on must not take the word of a rank that is cut off itself.
Failure Engine::failure_of_connection(int peer, Status status) const {
  if (std::optional<Failure> failure = announced_by(peer)) return std::move(*failure);
  if (!halted_ && !failed(peer) && endpoint_->link() == OwnLink::down) {
    return {rank(), Status::peer, sentence("rank ", rank(), ": connection lost, since its RDMA link is down")};
  }
  if (!halted_ && status == Status::system && !endpoint_->failure().empty()) {
    return {rank(), status, sentence("rank ", rank(), ": ", endpoint_->failure())};
  }
  const char* const what = status == Status::peer ? ": connection lost" : ": transfer failed";
  return {peer, status, sentence("rank ", peer, what, ", as rank ", rank(), " reports")};
}

/// A rank that has destroyed its communicator joins no further call.
void Engine::check_farewells(Clock::time_point now) {
  for (const Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
    if (!wait->call_.awaits_ranks() || !wait->call_.needs_all_ranks() || wait->queued_) continue;
    const std::optional<Clock::time_point> farewell = detector_->farewell_of(wait->transfer_.peer);
    const Clock::time_point since = std::max(wait->since_, timeouts_.counted_from());
    if (!farewell || now - std::max(*farewell, since) < with_delays(kLastMessages)) continue;
    return on_failure(departure_from(*wait));
  }
}

/// Without control connections only the endpoint hears of a farewell or a failure. It fails the transfers with that
/// rank by itself, but not the waits in shared memory. Those may be for a rank that is no peer.
void Engine::check_departures(Clock::time_point now) {
  constexpr auto kLastWrites = std::chrono::milliseconds(500);  // A wait may not have seen them yet.
  while (const std::optional<int> peer = halted_ ? std::nullopt : endpoint_->take_lost_peer()) {
    lost_peers_.emplace_back(*peer, now);
  }
  for (const auto& [peer, lost] : lost_peers_) {
    for (const Wait* wait = waiting_; wait != nullptr; wait = wait->next_) {
      const Clock::time_point since = std::max({lost, wait->since_, timeouts_.counted_from()});
      if (wait->queued_ || now - since < with_delays(kLastWrites)) continue;
      if (peer == wait->transfer_.peer) return on_failure(departure_from(*wait));
      if (!wait->call_.awaits_ranks() || !wait->call_.needs_all_ranks()) continue;
      if (const std::optional<Failure> failure = announced_by(peer)) return on_failure(*failure);
    }
  }
}

Failure Engine::departure_from(const Wait& wait) const {
  if (std::optional<Failure> failure = announced_by(wait.transfer_.peer)) return std::move(*failure);
  return {wait.transfer_.peer, Status::peer,
          sentence("rank ", wait.transfer_.peer, " has destroyed its communicator, and rank ", options_.rank,
                   " waits for it in ", wait.call_.describe())};
}

}  // namespace gossamer
