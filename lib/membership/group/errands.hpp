#pragma once

#include <condition_variable>
#include <csignal>
#include <exception>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>

#include "base/deadline.hpp"

namespace gossamer::group {

/// Runs work that a silent name server or a shared disk may hold up for minutes, on a thread for which nobody has to
/// wait. An errand may outlive this object, and so must own all that it uses.
template <typename Result>
class Errands {
 public:
  /// Begins `errand`, and waits so many seconds for it. If an earlier errand is still under way, `errand` is the next
  /// to run, and the call does not wait. Returns or throws what the last errand to end has given, but only once.
  std::optional<Result> run(std::function<Result()> errand, double seconds) {
    std::unique_lock lock(desk_->mutex);
    desk_->next = std::move(errand);
    if (!desk_->is_busy) {
      std::thread(work, desk_).detach();
      desk_->is_busy = true;
      desk_->idle.wait_for(lock, Seconds(seconds), [this] { return !desk_->is_busy; });
    }
    if (desk_->failure) std::rethrow_exception(std::exchange(desk_->failure, nullptr));
    return std::exchange(desk_->result, std::nullopt);
  }

 private:
  struct Desk {
    std::mutex mutex;  // guards the other members
    std::condition_variable idle;
    bool is_busy = false;
    std::function<Result()> next;
    std::optional<Result> result;
    std::exception_ptr failure;
  };

  static void work(const std::shared_ptr<Desk>& desk) noexcept {
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, nullptr);  // signals are for the program's threads
    std::unique_lock lock(desk->mutex);
    while (const std::function<Result()> errand = std::exchange(desk->next, nullptr)) {
      lock.unlock();
      std::optional<Result> result;
      std::exception_ptr failure;
      try {
        result = errand();
      } catch (...) {
        failure = std::current_exception();
      }
      lock.lock();
      desk->result = std::move(result);
      desk->failure = std::move(failure);
    }
    desk->is_busy = false;
    desk->idle.notify_all();
  }

  std::shared_ptr<Desk> desk_ = std::make_shared<Desk>();
};

}  // namespace gossamer::group
