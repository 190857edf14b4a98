#pragma once

#include <atomic>

#include "base/open_file.hpp"

namespace gossamer {

/// The sleep of an engine's driving thread. Other threads end it and, where they share memory, other ranks of the host.
class Sleeper {
 public:
  Sleeper();
  ~Sleeper();
  Sleeper(const Sleeper&) = delete;
  Sleeper& operator=(const Sleeper&) = delete;

  /// Readable when somebody has called wake(); for epoll_wait().
  [[nodiscard]] int descriptor() const noexcept { return bell_[0]; }
  /// By which other ranks of the host ring: see RemoteSleeper.
  [[nodiscard]] OpenFile bell() const noexcept { return OpenFile::of(bell_[0]); }
  /// From now on others see in `asleep` whether the thread sleeps. Before any thread drives.
  void show_in(std::atomic<bool>& asleep) noexcept { asleep_ = &asleep; }

  /// For the driving thread: before it looks for the last time whether there is something to do, and afterwards.
  void begin() noexcept {
    asleep_->store(true);
    std::atomic_thread_fence(std::memory_order_seq_cst);  // with those of RemoteSleeper's users
  }
  void end() noexcept;
  /// True from begin() on, until somebody wakes the thread.
  [[nodiscard]] const std::atomic<bool>& asleep() const noexcept { return *asleep_; }
  /// For other threads, when they have given the thread something to do.
  void wake() noexcept;

 private:
  int bell_[2] = {-1, -1};  // a pipe's end to read from, and its end to write to; simulated ranks have none
  std::atomic<bool> own_asleep_{false};
  std::atomic<bool>* asleep_ = &own_asleep_;
};

/// The Sleeper of another rank of this host.
class RemoteSleeper {
 public:
  RemoteSleeper(const OpenFile& bell, std::atomic<bool>& asleep);
  RemoteSleeper(RemoteSleeper&& other) noexcept;
  RemoteSleeper& operator=(RemoteSleeper&&) = delete;
  ~RemoteSleeper();

  /// After a fence that follows what the other rank is to see.
  void wake() noexcept;

 private:
  int bell_;
  std::atomic<bool>* asleep_;
};

}  // namespace gossamer
