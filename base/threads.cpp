#include "base/threads.hpp"

#include <unistd.h>

#include <algorithm>
#include <cfenv>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <exception>
#include <mutex>
#include <set>
#include <thread>
#include <utility>
#include <vector>

#include "base/start_thread.hpp"

namespace gossamer {
namespace {

/// A call shares out hundreds of short pieces of work, one after the other. Waking a thread takes longer than a piece.
constexpr std::chrono::microseconds kAwake{200};

/// Returns when `condition` holds, or after kAwake. Other threads on this core may run meanwhile.
template <typename Condition>
void stay_awake_for(const Condition& condition) noexcept {
  const auto end = std::chrono::steady_clock::now() + kAwake;
  while (!condition() && std::chrono::steady_clock::now() < end) std::this_thread::yield();
}

/// Work that has been shared out, and who is at it.
struct Shared {
  FunctionRef<void(std::size_t)> work;
  std::size_t count;
  // Order of memory: a helper takes the pool's mutex before and after its part. So the owner's writes happen before the
  // work, and the work and `error` happen before share_work() returns. `next` and `failed` only choose a thread.
  std::atomic<std::size_t> next{0};
  std::size_t helpers = 0;
  std::atomic<bool> failed{false};
  std::exception_ptr error{};
  std::uint64_t number = 0;  // Later work has a higher number.
  Shared* older = nullptr;
  std::fenv_t arithmetic{};  // Helpers round, and flush to zero, as the work's owner does.

  void help() noexcept {
    try {
      for (std::size_t i = next++; i < count; i = next++) work(i);
    } catch (...) {
      next = count;
      if (!failed.exchange(true)) error = std::current_exception();
    }
  }
};

class Pool {
 public:
  /// Never destroyed: at the end of the process its threads may still wait here.
  static Pool& get() {
    // Order of memory: the seq_cst exchange publishes a new pool to the seq_cst loads.
    static std::atomic<Pool*> pool{new Pool};
    Pool* now = pool.load();
    // The threads of a process from which this one was forked are not here.
    if (now->process_ != ::getpid() && pool.compare_exchange_strong(now, new Pool)) now = pool.load();
    return *now;
  }

  void add(std::size_t threads) {
    const std::lock_guard lock(changing_);
    wanted_.insert(threads);
    resize();
  }
  void remove(std::size_t threads) {
    const std::lock_guard lock(changing_);
    const auto place = wanted_.find(threads);
    if (place == wanted_.end()) return;  // it was another process's, from which this one was forked
    wanted_.erase(place);
    resize();
  }

  /// Returns false if there is nobody to help.
  bool run(Shared& shared) {
    if (helpers_ == 0) return false;
    std::fegetenv(&shared.arithmetic);
    std::unique_lock lock(mutex_, std::defer_lock);
    acquire(lock);
    shared.older = std::exchange(newest_, &shared);
    shared.number = ++news_;
    lock.unlock();
    has_news_.notify_all();
    shared.help();
    acquire(lock);
    help_until([&] { return shared.helpers == 0; }, shared.number, lock);
    Shared** link = &newest_;
    while (*link != &shared) link = &(*link)->older;
    *link = shared.older;
    return true;
  }

 private:
  /// The mutex is held only for moments, and a thread that slept for it would wake up late.
  static void acquire(std::unique_lock<std::mutex>& lock) {
    if (!lock.try_lock()) stay_awake_for([&] { return lock.try_lock(); });
    if (!lock) lock.lock();
  }

  void resize() {
    const std::size_t wanted = wanted_.empty() ? 0 : *wanted_.rbegin() - 1;
    if (wanted == threads_.size()) return;
    {
      const std::lock_guard lock(mutex_);
      helpers_ = wanted;
      ++news_;
    }
    has_news_.notify_all();
    for (std::size_t i = wanted; i < threads_.size(); ++i) threads_[i].join();
    threads_.resize(std::min(wanted, threads_.size()));
    try {
      threads_.reserve(wanted);
      while (threads_.size() < wanted)
        threads_.push_back(start_thread("for codecs", [this, number = threads_.size()] { serve(number); }));
    } catch (const std::exception&) {
      // The system has no more threads: those that there are do the work.
    }
  }

  void serve(std::size_t number) {
    std::unique_lock lock(mutex_);
    help_until([&] { return number >= helpers_; }, 0, lock);
  }

  /// Helps with work whose number is above `after`, and with the oldest first.
  void help_until(FunctionRef<bool()> is_over, std::uint64_t after, std::unique_lock<std::mutex>& lock) {
    while (!is_over()) {
      Shared* oldest = nullptr;
      for (Shared* each = newest_; each != nullptr && each->number > after; each = each->older) {
        if (each->next < each->count) oldest = each;
      }
      oldest != nullptr ? help(*oldest, lock) : await_news(lock);
    }
  }

  void help(Shared& shared, std::unique_lock<std::mutex>& lock) {
    ++shared.helpers;
    lock.unlock();
    std::fenv_t own;
    std::fegetenv(&own);
    std::fesetenv(&shared.arithmetic);
    shared.help();
    std::fesetenv(&own);
    acquire(lock);
    if (--shared.helpers > 0) return;
    ++news_;
    has_news_.notify_all();
  }

  void await_news(std::unique_lock<std::mutex>& lock) {
    const auto has_news = [this, known = news_.load()] { return news_ != known; };
    lock.unlock();
    stay_awake_for(has_news);
    acquire(lock);
    has_news_.wait(lock, has_news);
  }

  std::mutex changing_;  // guards wanted_ and threads_
  std::multiset<std::size_t> wanted_;
  std::vector<std::jthread> threads_;

  std::mutex mutex_;  // guards changes of what follows, and of Shared::helpers
  std::condition_variable has_news_;
  // Order of memory: a load of helpers_ or news_ without the mutex is a hint. The mutex orders all data.
  std::atomic<std::size_t> helpers_{0};
  Shared* newest_ = nullptr;
  std::atomic<std::uint64_t> news_{0};  // It counts new work, ended work, and changes of helpers_.

  const pid_t process_ = ::getpid();
};

}  // namespace

Threads::Threads(std::size_t count) : count_(std::max<std::size_t>(count, 1)) {
  Pool::get().add(count_);
}

Threads::~Threads() {
  Pool::get().remove(count_);
}

void share_work(std::size_t count, FunctionRef<void(std::size_t i)> work) {
  Shared shared{work, count};
  if (count < 2 || !Pool::get().run(shared)) shared.help();
  if (shared.error) std::rethrow_exception(shared.error);
}

}  // namespace gossamer
