#pragma once

#include <deque>
#include <optional>

#include "base/mutex.hpp"
#include "lib/pool/send_buffers.hpp"

namespace gossamer {

/// The deals that the program has asked for, and that the driving thread has not begun. One job makes them in order.
class DealQueue {
 public:
  struct Deal {
    std::uint64_t number;
    SendBuffers buffers;
  };

  /// Returns whether the caller must start a job, since the last job has found the queue empty.
  [[nodiscard]] bool push(std::uint64_t number, SendBuffers& buffers) {
    const Lock lock(mutex_);
    const std::size_t bytes = buffers.memory_bytes();
    deals_.emplace_back(number, std::move(buffers));
    bytes_ += bytes;
    return !std::exchange(has_job_, true);
  }
  /// The job must end if there is no deal.
  [[nodiscard]] std::optional<Deal> pop() {
    const Lock lock(mutex_);
    has_job_ = !deals_.empty();
    if (!has_job_) return std::nullopt;
    Deal next{deals_.front().first, std::move(deals_.front().second)};
    deals_.pop_front();
    bytes_ -= next.buffers.memory_bytes();
    return next;
  }
  [[nodiscard]] std::size_t memory_bytes() const {
    const Lock lock(mutex_);
    return bytes_;
  }

 private:
  mutable Mutex mutex_;
  std::deque<std::pair<std::uint64_t, SendBuffers>> deals_ GOSSAMER_GUARDED_BY(mutex_);
  std::size_t bytes_ GOSSAMER_GUARDED_BY(mutex_) = 0;
  bool has_job_ GOSSAMER_GUARDED_BY(mutex_) = false;
};

}  // namespace gossamer
