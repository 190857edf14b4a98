#include "lib/engine/engine.hpp"

#include <sys/epoll.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "lib/engine/agreement.hpp"

namespace gossamer {
namespace {

// The part of the timeout for which a call may wait for more urgent ones. Other ranks wait for it meanwhile.
constexpr double kPatience = 0.1;
constexpr auto kStartingTime = std::chrono::microseconds(100);  // for which a turn starts jobs

int checked(int result, const char* call) {
  if (result < 0) fail(Status::system, call, " failed: ", std::strerror(errno));
  return result;
}

void watch(int epoll, int fd) {
  if (fd < 0) return;
  epoll_event event{};
  event.events = EPOLLIN;
  checked(epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event), "epoll_ctl");
}

}  // namespace

Engine::Engine(Endpoint& endpoint, FailureDetector* lifelines, const Options& options)
    : endpoint_(endpoint),
      lifelines_(lifelines),
      options_(options),
      schedule_(std::chrono::duration_cast<Clock::duration>(Seconds(kPatience * options.timeout_seconds))) {
  epoll_ = checked(epoll_create1(EPOLL_CLOEXEC), "epoll_create1");
  watch(epoll_, options_.sleeper->descriptor());
  watch(epoll_, endpoint_.event_fd());
  if (lifelines_ != nullptr) watch(epoll_, lifelines_->wait_fd());
  last_driven_ = timeouts_from_ = Clock::now();
  if (options_.progress_thread) progress_ = std::thread([this] { progress_loop(); });
}

Engine::~Engine() {
  if (progress_.joinable()) {
    {
      std::lock_guard lock(mutex_);
      stopping_ = true;
    }
    work_available_.notify_all();
    options_.sleeper->wake();
    progress_.join();
  }
  if (has_failed_.load()) halt_endpoint();  // which would else wait for peers that are gone
  close(epoll_);
}

// ---- Jobs ----------------------------------------------------------------------------------------------------------

bool Job::notify(std::function<void(Status)> tell) {
  if (tell_) return false;
  tell_ = std::move(tell);
  Notified before = Notified::nobody;
  if (!notified_.compare_exchange_strong(before, Notified::somebody, std::memory_order_acq_rel)) tell_(status);
  return true;
}

/// To be called when the job has ended, before its owner hears of it.
void Job::tell() {
  if (notified_.exchange(Notified::ended, std::memory_order_acq_rel) == Notified::somebody) tell_(status);
}

Task Engine::run_job(CoroutineHome&, Job& job, Task body) {
  bool all_know = false;  // whether the other ranks notice the failure by themselves
  try {
    co_await body;
    job.status = Status::ok;
  } catch (const DataError& error) {
    job.status = error.status();
    job.sentence = error.what();
    all_know = true;
  } catch (const Error& error) {
    job.status = error.status();
    job.sentence = error.what();
  } catch (const std::bad_alloc&) {
    job.status = Status::memory;
    job.sentence = "out of memory during a call";
  } catch (const std::exception& error) {
    job.status = Status::internal;
    job.sentence = error.what();
  }
  if (job.status != Status::ok && !all_know) tell_others(job.status, job.sentence);
  job.next = finished_;
  finished_ = &job;
}

void Engine::tell_others(Status status, std::string_view why) {
  if (status == Status::numeric || (status == Status::peer && options_.survives)) return;
  fail_all({rank(), status, sentence("rank ", rank(), ": ", why)});
}

void Engine::submit(Job& job, CoroutineHome& home, Task body, bool wait_follows) {
  job.done.store(false, std::memory_order_relaxed);
  job.tell_ = nullptr;
  job.notified_.store(Job::Notified::nobody, std::memory_order_relaxed);
  job.task = run_job(home, job, std::move(body));
  bool wake_driver = false;
  bool wake_progress = false;
  {
    std::lock_guard lock(mutex_);
    job.next = submitted_;
    submitted_ = &job;
    any_submitted_.store(true, std::memory_order_release);
    active_jobs_.fetch_add(1);
    wake_driver = is_driven_;
    wake_progress = !wait_follows && !is_driven_ && callers_ == 0 && options_.progress_thread;
  }
  if (wake_driver) options_.sleeper->wake();
  if (wake_progress) work_available_.notify_one();
}

void Engine::run(CoroutineHome& home, Task body) {
  Job job;
  submit(job, home, std::move(body), true);
  wait(job);
  job.task = Task();
  if (job.status != Status::ok) throw Error(job.status, job.sentence);
}

/// A job that starts may check its data for NaN. So of many jobs only some start in each turn: the messages of the
/// first ones are then under way while the next ones check.
bool Engine::start_submitted() {
  if (to_start_ == nullptr && !take_submitted()) return false;
  const auto start_first = [this] {
    Job* const job = to_start_;
    to_start_ = job->next;
    job->task.start();
  };
  start_first();
  if (to_start_ == nullptr) return true;
  const Clock::time_point until = Clock::now() + kStartingTime;
  do start_first();
  while (to_start_ != nullptr && Clock::now() < until);
  return true;
}

bool Engine::take_submitted() {
  if (!any_submitted_.load(std::memory_order_acquire)) return false;
  Job* newest = nullptr;
  {
    std::lock_guard lock(mutex_);
    newest = std::exchange(submitted_, nullptr);
    any_submitted_.store(false, std::memory_order_relaxed);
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
    active_jobs_.fetch_sub(1);
    job->tell();
    job->done.store(true, std::memory_order_release);  // from here on its owner may destroy the job
    job = next;
  }
  if (callers_waiting_.load()) {
    std::lock_guard lock(mutex_);
    driver_left_.notify_all();
  }
  return true;
}

/// Before a caller hears that its call has failed, since it may then free the call's buffers.
void Engine::halt_endpoint() noexcept {
  if (!std::exchange(halted_, true)) endpoint_.halt();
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
  while (ready_first_ != nullptr) {
    Wait* wait = ready_first_;
    ready_first_ = wait->next_ready_;
    if (ready_first_ == nullptr) ready_last_ = nullptr;
    wait->waiter_.resume();
  }
  return true;
}

}  // namespace gossamer
