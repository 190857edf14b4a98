#pragma once

#include <atomic>
#include <cstdint>

#include "base/log.hpp"

namespace gossamer {

/// Counts what happens at the bound of a giver's queue, and warns of slow trainers. Any thread may call the functions.
class QueueWatch {
 public:
  static constexpr std::size_t kWarningBytes = std::size_t{64} << 20;

  explicit QueueWatch(const Log& log) noexcept : log_(log) {}

  /// For a queue with the default bound.
  void note_bytes(std::size_t bytes) {
    if (bytes < kWarningBytes || has_warned_.exchange(true)) return;
    log_.warn("the trainers are behind, and this rank's queue of rows has reached 64 MiB. It may grow to 1 GiB: add ",
              "fewer rows, or make the pool a stream and set queue_rows (docs/pool.md)");
  }
  void note_wait() {
    if (waits_++ > 0) return;
    log_.warn("this rank's queue of rows is full, so it waits until the trainers take some. Add fewer rows, or let a ",
              "stream drop the oldest rows by when_full (docs/pool.md). goss_pool_query counts the waits");
  }
  void note_drop(std::size_t rows) noexcept { dropped_rows_ += rows; }

  [[nodiscard]] std::uint64_t waits() const noexcept { return waits_; }
  [[nodiscard]] std::uint64_t dropped_rows() const noexcept { return dropped_rows_; }

 private:
  Log log_;
  // Order of memory: these three publish no data, and need no order.
  std::atomic<bool> has_warned_ = false;
  std::atomic<std::uint64_t> waits_ = 0;
  std::atomic<std::uint64_t> dropped_rows_ = 0;
};

}  // namespace gossamer
