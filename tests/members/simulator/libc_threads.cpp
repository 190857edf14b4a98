// Threads, locks and time. A mutex and a condition variable each keep one number in the bytes that the caller provides.
#include <pthread.h>
#include <sched.h>

#include <csignal>
#include <cstring>

#include "tests/members/simulator/libc.hpp"

namespace gossamer::faults {
namespace {

constexpr Time kStart = 1000h;  // The library takes the clock's zero for a time long ago.

enum LockState : int { unlocked, locked, awaited };

int& state_of(pthread_mutex_t* mutex) noexcept {
  return mutex->__data.__lock;
}

long long& signals_of(pthread_cond_t* condition) noexcept {
  return condition->__align;
}

Time time_of(const timespec& time) noexcept {
  return std::chrono::seconds(time.tv_sec) + Time(time.tv_nsec);
}

Thread& thread_of(pthread_t id) noexcept {
  return *reinterpret_cast<Thread*>(id);  // NOLINT(performance-no-int-to-ptr)
}

int await_signal(pthread_cond_t* condition, pthread_mutex_t* mutex, std::optional<Time> longest) {
  const long long before = signals_of(condition);
  pthread_mutex_unlock(mutex);
  const bool has_come = Thread::running()->wait([&] { return signals_of(condition) != before; }, longest);
  pthread_mutex_lock(mutex);
  return has_come ? 0 : ETIMEDOUT;
}

}  // namespace

SIMULATED int pthread_create(pthread_t* id, const pthread_attr_t* /*attributes*/, void* (*work)(void*),
                             void* argument) noexcept {
  *id = reinterpret_cast<pthread_t>(&this_process().start_thread([work, argument] { work(argument); }));
  return 0;
}

SIMULATED int pthread_join(pthread_t id, void** /*result*/) {
  Thread::running()->wait([id] { return thread_of(id).has_ended; });
  return pthread_detach(id);
}

SIMULATED int pthread_detach(pthread_t id) noexcept {
  thread_of(id).is_joinable = false;
  return 0;
}

SIMULATED int pthread_setname_np(pthread_t /*id*/, const char* /*name*/) noexcept {
  return 0;
}

SIMULATED int pthread_sigmask(int /*how*/, const sigset_t* /*mask*/, sigset_t* /*before*/) noexcept {
  return 0;
}

/// A thread may lose its turn before any lock. It holds no other lock then, which the processes might share.
SIMULATED int pthread_mutex_lock(pthread_mutex_t* mutex) noexcept {
  constexpr double kChanceOfPreemption = 0.002;
  if (Thread* const thread = Thread::running()) {
    Random& random = thread->process.timeline.random;
    if (thread->locks == 0 && random.chance(kChanceOfPreemption)) thread->sleep(random.between(1us, 10ms));
    thread->wait([mutex] {
      if (state_of(mutex) == locked) state_of(mutex) = awaited;
      return state_of(mutex) == unlocked;
    });
  }
  return pthread_mutex_trylock(mutex);
}

SIMULATED int pthread_mutex_trylock(pthread_mutex_t* mutex) noexcept {
  if (state_of(mutex) != unlocked) return EBUSY;
  state_of(mutex) = locked;
  if (Thread::running() != nullptr) ++Thread::running()->locks;
  return 0;
}

SIMULATED int pthread_mutex_unlock(pthread_mutex_t* mutex) noexcept {
  if (Thread::running() != nullptr) --Thread::running()->locks;
  if (std::exchange(state_of(mutex), unlocked) == awaited) this_process().stir();
  return 0;
}

SIMULATED int pthread_cond_wait(pthread_cond_t* condition, pthread_mutex_t* mutex) {
  return await_signal(condition, mutex, std::nullopt);
}

SIMULATED int pthread_cond_clockwait(pthread_cond_t* condition, pthread_mutex_t* mutex, clockid_t /*clock*/,
                                     const timespec* end) {
  return await_signal(condition, mutex, time_of(*end) - kStart - this_process().timeline.now());
}

SIMULATED int pthread_cond_broadcast(pthread_cond_t* condition) noexcept {
  ++signals_of(condition);
  if (Thread::running() != nullptr) this_process().stir();
  return 0;
}

SIMULATED int pthread_cond_signal(pthread_cond_t* condition) noexcept {
  return pthread_cond_broadcast(condition);
}

SIMULATED int pthread_cond_destroy(pthread_cond_t* /*condition*/) noexcept {
  return 0;
}

SIMULATED int clock_gettime(clockid_t clock, timespec* time) noexcept {
  if (Thread::running() == nullptr) return static_cast<int>(syscall(SYS_clock_gettime, clock, time));
  const Time now = kStart + this_process().timeline.now();
  *time = {now / 1s, (now % 1s).count()};
  return 0;
}

SIMULATED int nanosleep(const timespec* time, timespec* /*left*/) {
  Thread::running()->sleep(time_of(*time));
  return 0;
}

SIMULATED int usleep(useconds_t microseconds) {
  Thread::running()->sleep(std::chrono::microseconds(microseconds) + 1ms);
  return 0;
}

/// The hosts are busy, so a yield costs a time slice. The engine then learns to sleep instead of spinning.
SIMULATED int sched_yield() noexcept {
  if (Thread::running() == nullptr) return static_cast<int>(syscall(SYS_sched_yield));
  Thread::running()->sleep(this_process().timeline.random.between(1ms, 3ms));
  return 0;
}

}  // namespace gossamer::faults
