#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "base/deadline.hpp"
#include "base/error.hpp"
#include "base/fd.hpp"
#include "base/function_ref.hpp"
#include "base/idle_hook.hpp"
#include "base/long_wait.hpp"
#include "base/mutex.hpp"
#include "base/task.hpp"
#include "lib/engine/backoff.hpp"
#include "lib/engine/callers.hpp"
#include "lib/engine/deadlock_check.hpp"
#include "lib/engine/flight.hpp"
#include "lib/engine/message_memory.hpp"
#include "lib/engine/schedule.hpp"
#include "lib/engine/sleeper.hpp"
#include "lib/engine/slot_pool.hpp"
#include "lib/engine/timeouts.hpp"
#include "lib/engine/work_batch.hpp"
#include "lib/membership/failure_detector.hpp"
#include "transport/transport.hpp"

namespace gossamer {

/// A call as the engine runs it: its coroutine and, once `done`, its outcome. Owned by the thread that waits for it.
struct Job {
  Task task;
  // Order of memory: the driving thread stores true with release, and the owner loads it with acquire. So all that the
  // job has read and written happens before the owner goes on. submit() resets `done` and notified_ with relaxed
  // stores, since the engine's mutex hands the job over.
  std::atomic<bool> done{true};
  Status status = Status::ok;
  std::string sentence;  ///< why the call failed
  Job* next = nullptr;   ///< in a list of the engine

  /// Calls tell(status) once: when the job ends, or now, if it has ended. For the job's owner, who may call this once
  /// for each submit(): false if not so.
  bool notify(std::function<void(Status)> tell);

 private:
  friend class Engine;
  enum class Notified { nobody, somebody, ended };
  void tell();

  std::function<void(Status)> tell_;
  // Order of memory: notify() writes tell_, and the engine writes `status`, each before an acq_rel operation on
  // notified_. The later operation acquires the earlier one, and its thread calls tell_.
  std::atomic<Notified> notified_{Notified::ended};
};

/// Answers messages that arrive between calls.
class ProgressHandler {
 public:
  virtual ~ProgressHandler() = default;
  /// Does what can be done without waiting; false if there was nothing to do. Called by the driving thread; must not
  /// throw.
  virtual bool on_progress() = 0;
  /// Whether the driving thread must not sleep for long, because what this handler waits for cannot wake it up.
  [[nodiscard]] virtual bool must_poll() const noexcept { return false; }
};

/// Runs any number of jobs on one endpoint. At any time at most one thread drives the engine, that is, moves messages
/// and resumes coroutines: a thread that waits for a job, or else the progress thread if there is one.
class Engine {
 public:
  struct Options {
    int rank = 0;
    double timeout_seconds = 30;
    double call_timeout_seconds = timeout_seconds;  ///< See Config::call_timeout_seconds.
    bool progress_thread = true;
    bool shares_host = true;     ///< a neighbour is on this host: its messages come within microseconds
    bool has_core = false;       ///< this host has a core for each of its ranks
    bool are_threads = false;    ///< the ranks are threads of one process
    bool survives = false;       ///< on_failure=continue: gossip goes on without failed ranks
    std::uint64_t tag_salt = 0;  ///< XORed with every message's tag; the same on all ranks
    std::shared_ptr<Sleeper> sleeper = std::make_shared<Sleeper>();  ///< not null
    std::size_t threads = 1;                                         ///< So many threads share the work of codecs.
    IdleHook idle_hook{};
    Log log{0, LogLevel::error};  ///< It takes the lines about long waits.
    /// Runs before any call ends because the communicator or another rank has failed. It must not throw.
    std::function<void()> before_calls_fail = [] {};
    int ranks = 1;
    bool ends_deadlocks = false;    ///< See Config::checks_deadlocks.
    bool starts_may_block = false;  ///< Some rank may wait in Team::finish_at_start(), and ask are_all_ranks_quiet().
  };
  /// The first three arguments outlive the engine. `detector` is null where ranks are threads of one process.
  Engine(MessageMemory& memory, Endpoint& endpoint, FailureDetector* detector, const Options& options);
  ~Engine();
  Engine(Engine&&) = delete;

  // ---- For any thread ----------------------------------------------------------------------------------------------

  /// What the driving thread does between messages, unless some other job or hold wants it to yield. Yielding answers
  /// sooner, and sleeping leaves the core to others.
  enum class Idling { yields, sleeps };

  /// Starts a job that runs `body`. `home` serves this job alone until the job's task is destroyed. `wait_follows`: the
  /// caller calls wait() next, so that no other thread need be woken.
  void submit(Job& job, CoroutineHome& home, Task body, bool wait_follows);
  /// Blocks until the job is done, and drives meanwhile unless another thread does.
  void wait(Job& job);
  /// Like wait(), but returns early if no awaited rank has answered for `seconds` while this thread drives. It then
  /// returns one of those ranks, and the timeout begins anew. A job that only waits for further calls of this rank gets
  /// that time only if it `awaits_own_calls`. If `is_hopeless`, which the driving thread asks, no rank gets any time.
  std::optional<int> wait_while_answered(Job& job, double seconds, bool awaits_own_calls = false,
                                         FunctionRef<bool()> is_hopeless = {});
  /// Submits `body` as a job, waits for it and throws its failure.
  void run(CoroutineHome& home, Task body, Idling idling = Idling::yields);
  /// Runs `work` as the driving thread and returns its result, if the engine works and has no job. Otherwise returns
  /// false. Other threads wait meanwhile, so the work must not wait for other ranks.
  template <typename Work>
  bool try_while_idle(const Work& work) {
    const Lock lock(mutex_);
    return !is_driven_ && active_jobs_.load(std::memory_order_relaxed) == 0 && !fatal_failure_ && failures_.empty() &&
           work();
  }
  /// Makes progress without blocking, unless another thread drives.
  void progress();
  /// Reads news of failures from the control connections, unless another thread drives. Moves no messages. For a
  /// communicator that has failed: it is no longer driven.
  void poll_failures();
  /// Makes the progress thread, if there is one, drive also while no job runs, until release() has been called as often
  /// as hold().
  void hold(Idling idling = Idling::yields);
  void release(Idling idling = Idling::yields) noexcept;
  /// Drives without a job until `finished` returns true, the communicator fails or `seconds` have passed.
  void linger(double seconds, FunctionRef<bool()> finished);
  /// Fails all calls, unless they have failed already, and halts the endpoint. Waits until no other thread drives.
  void abort(const Failure& failure);
  /// The same for an error of this rank.
  void abort(const Error& own) noexcept;

  /// The lines about long waits name this step.
  void set_program_step(std::uint64_t step) noexcept { program_step_.store(step, std::memory_order_relaxed); }

  /// Says that the program waits for its calls by testing them, or for a notification. Such waits get lines, too.
  void note_waits_outside() noexcept { is_awaited_outside_.store(true, std::memory_order_relaxed); }

  /// Says that the program has finished. From then on the other ranks hear of no failure from this rank.
  void keep_failures_private() noexcept { announces_failures_.store(false, std::memory_order_relaxed); }

  /// The failure that has ended the communicator, if one has.
  [[nodiscard]] std::optional<Failure> fatal_failure() const;
  /// Whether there is a fatal_failure(), whose copy might need memory.
  [[nodiscard]] bool has_failed() const noexcept { return has_failed_.load(); }
  /// The failures of ranks without which the communicator goes on, in the order in which this rank learnt of them.
  [[nodiscard]] std::vector<Failure> failures() const;
  /// Whether there are failures().
  [[nodiscard]] bool any_failed() const noexcept { return any_failed_.load(std::memory_order_acquire); }
  /// All ranks that are known to have died: first the rank whose death ended the communicator, if one did, then the
  /// others in the order in which this rank learnt of their deaths.
  [[nodiscard]] std::vector<int> failed_ranks() const;

  /// The number of a new call or tensor, larger than those of all earlier ones.
  [[nodiscard]] std::uint32_t next_number() noexcept { return numbers_.fetch_add(1, std::memory_order_relaxed); }
  [[nodiscard]] MessageMemory& memory() const noexcept { return memory_; }
  [[nodiscard]] int rank() const noexcept { return options_.rank; }
  [[nodiscard]] bool survives() const noexcept { return options_.survives; }
  /// Whether this host has a core for each of its ranks, so that it may spin for a while.
  [[nodiscard]] bool has_core() const noexcept { return options_.has_core; }

  // ---- For the driving thread --------------------------------------------------------------------------------------

  /// Whether a transfer that has ended well needs no Wait: no failure of another rank can then concern the call.
  [[nodiscard]] bool can_skip_waits() const noexcept { return !options_.survives && !reads_peers_memory_; }
  /// For the work of try_while_idle(). Moves messages for as long as a waiting job would spin. Returns whether the
  /// flight's transfer has ended well.
  [[nodiscard]] bool spin_for(const Flight& flight);
  [[nodiscard]] Schedule& schedule() noexcept { return schedule_; }
  [[nodiscard]] SlotPool& slot_pool() noexcept { return slot_pool_; }
  /// Returns the batch for work on so many values, or null if that work is best done at once.
  [[nodiscard]] WorkBatch* batch_for(std::size_t values) noexcept {
    if (!batch_.takes(values) || !is_batching_) return nullptr;
    return active_jobs_.load(std::memory_order_relaxed) > 1 || parallel_tasks_ > 1 ? &batch_ : nullptr;
  }
  /// A job runs so many tasks side by side, from now on or no longer.
  void add_parallel_tasks(std::size_t count) noexcept { parallel_tasks_ += count; }
  void remove_parallel_tasks(std::size_t count) noexcept { parallel_tasks_ -= count; }
  /// Says which further ranks the endpoint reaches. All ranks call this equally often.
  void add_peers(std::span<const int> peers) { deadlock_check_.add_peers(peers); }
  /// Goes on with an endpoint that passes on to the present endpoint, and reaches further ranks. It must outlive the
  /// engine.
  void switch_to(Endpoint& endpoint);
  /// Whether nothing can happen on any rank until some rank makes a further call.
  [[nodiscard]] bool are_all_ranks_quiet() const noexcept { return !has_work() && deadlock_check_.are_all_quiet(); }
  void add_handler(ProgressHandler& handler) { handlers_.push_back(&handler); }
  void remove_handler(ProgressHandler& handler) { std::erase(handlers_, &handler); }
  /// Ends the communicator: every job, also a later one, fails with `failure`, and so do those of all other ranks.
  void fail_all(const Failure& failure);
  /// A call has failed here, and the other ranks are in the middle of it: ends the communicator, unless they notice by
  /// themselves, as they do NaN or Inf in the input, and a death that the communicator survives.
  void tell_others(Status status, std::string_view why) noexcept;
  /// The same for the exception that is being handled.
  void tell_others_of_exception() noexcept;
  /// Whether the rank is among failures().
  [[nodiscard]] bool failed(int rank) const noexcept;
  /// Throws `peer` if the call needs all ranks and one of them has failed.
  void expect_all_ranks(const Call& call) const;

 private:
  friend class Wait;
  friend class Flight;
  friend class Signal;
  friend class Schedule;

  class Driving;
  /// A thread is in wait().
  struct Waiter {
    const Job& job;
    Waiter* next;
  };

  Task run_job(CoroutineHome& home, Job& job, Task body);  // `home` keeps the coroutine's frame.
  void end_with(Job& job, const Error& error) noexcept;
  bool start_submitted();
  bool take_submitted();
  bool publish_finished();
  void halt_endpoint() noexcept;
  static void on_transfer(Transfer& transfer) noexcept;
  void make_ready(Wait& wait) noexcept;
  bool resume_ready();

  template <typename Predicate>
  void drive(Predicate&& finished);
  bool turn();
  bool advance();
  void finish_batch();
  void idle();
  bool move_messages();
  bool call_handlers();
  bool call_idle_hook(Clock::duration waited) const noexcept;
  void sleep(Clock::duration waited);
  template <typename Work>
  void as_driver(const Work& work) GOSSAMER_REQUIRES(mutex_);
  template <typename Work>
  void drive_unless_driven(const Work& work);
  void progress_loop();
  void await_driver(Lock& lock, const Job* unless) GOSSAMER_REQUIRES(mutex_);
  void drive_alone(FunctionRef<void()> work, const Job* unless = nullptr);

  void check_peers(Clock::time_point now);
  void mind_long_waits(Clock::time_point now);
  bool check_deadlock(Clock::time_point now);
  [[nodiscard]] bool has_work() const noexcept;
  [[nodiscard]] bool is_quiet() const noexcept;
  [[nodiscard]] int blocked_callers() const;
  [[nodiscard]] Clock::duration with_delays(Clock::duration interval) const noexcept;
  void read_detector();
  void on_failure(const Failure& failure);
  void fail_here(Status status, std::string_view why) noexcept;
  [[nodiscard]] bool is_other_rank(int rank) const noexcept { return rank >= 0 && rank != options_.rank; }
  void mark_failed(const Failure& failure);
  [[nodiscard]] bool awaits_failed_rank(const Wait& wait) const noexcept;
  [[nodiscard]] bool in_doubt(const Transfer& transfer) const noexcept;
  [[nodiscard]] bool is_doubt_over(int peer, Clock::duration waited) const noexcept;
  void end_doubts(Clock::time_point now);
  void check_lost_peers(Clock::time_point now);
  void announce_by_endpoint() noexcept;
  [[nodiscard]] std::optional<Failure> announced_by(int peer) const;
  [[nodiscard]] Failure failure_of_connection(int peer, Status status) const;
  void check_farewells(Clock::time_point now);
  void check_departures(Clock::time_point now);
  [[nodiscard]] Failure departure_from(const Wait& wait) const;

  MessageMemory& memory_;
  Endpoint* endpoint_;
  FailureDetector* detector_;
  Options options_;

  mutable Mutex mutex_;
  std::condition_variable driver_left_;                               // Callers wait here for their job, or to drive.
  std::condition_variable work_available_;                            // The progress thread waits here.
  bool is_driven_ GOSSAMER_GUARDED_BY(mutex_) = false;                // Exactly one thread drives while it is true.
  std::optional<Failure> fatal_failure_ GOSSAMER_GUARDED_BY(mutex_);  // Once it is set, it never changes.
  std::vector<int> failed_ranks_ GOSSAMER_GUARDED_BY(mutex_);
  Waiter* waiters_ GOSSAMER_GUARDED_BY(mutex_) = nullptr;

  // Writing these members needs the mutex. The driving thread reads them without it.
  // Order of memory: the mutex hands over the submitted jobs, and all that one driving thread leaves to the next. A
  // load without the mutex is a hint that the next turn repeats. If publish_finished() misses a new caller, the driving
  // thread notifies that caller when it leaves. A sleep that begins just after callers_ or stopping_ has changed ends
  // by its time limit.
  std::atomic<int> callers_{0};  // So many threads are in wait() and drive_alone().
  std::atomic<bool> stopping_{false};
  std::atomic<Job*> submitted_{nullptr};  // The newest job is the first.
  std::vector<Failure> failures_;         // Only the driving thread writes them. No rank comes twice.

  // Order of memory: these six publish no data, so relaxed accesses suffice. numbers_ only has to count. Who raises
  // active_jobs_ holds the mutex then or afterwards, so the progress thread misses no job before it waits. Only the
  // driving thread sets the two flags. Another thread that sees one of them takes the mutex to read the failures.
  std::atomic<std::uint32_t> numbers_{0};
  std::atomic<int> active_jobs_{0};      // Each hold() counts as a job until its release().
  std::atomic<int> sleepy_holds_{0};     // So many of those holds have Idling::sleeps.
  std::atomic<int> sleepy_callers_{0};   // So many threads are in run() with Idling::sleeps.
  std::atomic<bool> has_failed_{false};  // fatal_failure_ is set.
  std::atomic<bool> any_failed_{false};  // failures_ is not empty.

  // Order of memory: these four publish no data, and need no order.
  static constexpr std::uint64_t kNoStep = UINT64_MAX;
  std::atomic<std::uint64_t> program_step_{kNoStep};
  std::atomic<bool> is_caller_interrupted_{false};  // That caller does not drive.
  std::atomic<bool> is_awaited_outside_{false};
  std::atomic<bool> announces_failures_{true};

  // Only the driving thread uses these members.
  Job* to_start_ = nullptr;  // The oldest job is the first.
  Wait* waiting_ = nullptr;  // The newest wait is the first.
  Wait* ready_first_ = nullptr;
  Wait* ready_last_ = nullptr;
  Job* finished_ = nullptr;
  std::vector<ProgressHandler*> handlers_;
  Schedule schedule_;
  SlotPool slot_pool_{memory_};
  WorkBatch batch_{options_.threads};
  bool is_batching_ = true;
  bool reads_peers_memory_ = endpoint_->reads_peers_memory();
  std::size_t parallel_tasks_ = 0;
  bool halted_ = false;             // The endpoint has halted, since the communicator has failed.
  bool sends_may_wait_ = false;     // A send has been allowed to wait for the end of this turn.
  bool silent_ = true;              // No message has moved since the last check.
  Clock::time_point next_check_{};  // check_peers() does nothing before then.
  std::vector<std::pair<int, Clock::time_point>> lost_peers_;  // These peers have been in doubt since then.
  Timeouts timeouts_;
  LongWait long_wait_{options_.log, options_.call_timeout_seconds};
  Clock::time_point last_minded_{};  // mind_long_waits() last did its work then.
  Backoff backoff_{options_.shares_host, options_.has_core};
  bool has_worked_ = true;  // A job or a handler has run since check_deadlock() last looked.
  DeadlockCheck deadlock_check_{*this, options_.ranks};
  BlockedCallers blocked_callers_{options_.tag_salt, [this] { return blocked_callers(); }};

  Fd epoll_;
  std::jthread progress_;
};

}  // namespace gossamer
