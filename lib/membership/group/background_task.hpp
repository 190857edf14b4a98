#pragma once

#include <algorithm>
#include <condition_variable>
#include <csignal>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "base/deadline.hpp"
#include "base/interruption.hpp"
#include "base/start_thread.hpp"

namespace gossamer::group {

/// Runs work that a silent name server or a shared disk may hold up for minutes, on a thread for which nobody has to
/// wait. A task may outlive this object, and so must own all that it uses.
template <typename Result>
class BackgroundTask {
 public:
  /// Begins `task`, and waits so many seconds for it. If an earlier task is still under way, `task` is the next
  /// to run, and the call does not wait. Returns or throws what the last task to end has given, but only once.
  std::optional<Result> run(std::function<Result()> task, double seconds) {
    std::unique_lock lock(desk_->mutex);
    desk_->next = std::packaged_task<Result()>(std::move(task));
    if (!desk_->is_busy) {
      start_thread("for the meeting places", [desk = desk_] { work(desk); }).detach();
      desk_->is_busy = true;
      const auto is_idle = [this] { return !desk_->is_busy; };
      for (double left = seconds; left > 0; left -= kInterruptionSeconds) {
        if (desk_->idle.wait_for(lock, Seconds(std::min(left, kInterruptionSeconds)), is_idle)) break;
        lock.unlock();
        expect_no_interruption();
        lock.lock();
      }
    }
    if (!desk_->last.valid()) return std::nullopt;
    return desk_->last.get();
  }

 private:
  struct Desk {
    std::mutex mutex;  // guards the other members
    std::condition_variable idle;
    bool is_busy = false;
    std::packaged_task<Result()> next;
    std::future<Result> last;  // It is that of the last task to end.
  };

  static void work(const std::shared_ptr<Desk>& desk) noexcept {
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, nullptr);  // signals are for the program's threads
    std::unique_lock lock(desk->mutex);
    while (desk->next.valid()) {
      std::packaged_task<Result()> task = std::exchange(desk->next, {});
      lock.unlock();
      task();
      lock.lock();
      desk->last = task.get_future();
    }
    desk->is_busy = false;
    desk->idle.notify_all();
  }

  std::shared_ptr<Desk> desk_ = std::make_shared<Desk>();
};

}  // namespace gossamer::group
