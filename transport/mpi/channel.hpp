#pragma once

#include <list>
#include <memory>
#include <mutex>
#include <string_view>
#include <thread>

#include "base/deadline.hpp"
#include "gossamer/gossamer.h"
#include "transport/mpi/packets.hpp"

namespace gossamer::mpi {

/// MPI has nothing to sleep on, so a thread that waits must poll. This function says how long the thread may sleep
/// after it has found nothing for the time `idle`. Zero means that the thread should only yield its core.
Clock::duration pause_after(Clock::duration idle) noexcept;

/// The caller's MPI, as one communicator uses it. A program may end its communicator and its MPI in either order, and
/// ranks may be late for both. So a channel keeps itself alive until it is drained, or else until MPI ends.
///
/// The caller holds lock() while it uses any other function, or the channel's Packets.
class Channel {
 public:
  /// Collective. At its end MPI waits up to `timeout_seconds` for the peers. Throws `system`. When the last copy of the
  /// result goes, the channel closes if all its Packets are drained. Otherwise MPI might give the late messages of a
  /// peer to another communicator, which has taken this channel's place.
  static std::shared_ptr<Channel> open(const goss_messages& messages, double timeout_seconds);

  /// Lets MPI move the program's own messages, if this thread may. The caller does not hold lock().
  void make_progress() noexcept;

  [[nodiscard]] std::unique_lock<std::mutex> lock() { return std::unique_lock(mutex_); }
  [[nodiscard]] const goss_messages& messages() const noexcept { return messages_; }
  /// Why this thread must not call MPI now, and the cure. Empty if it may.
  [[nodiscard]] std::string_view obstacle() const noexcept;

  /// Returns the Packets of the next endpoint. They are valid until remove(). Throws `unsupported` if no tags are left.
  Packets& add();
  /// Says farewell, and waits up to `seconds` for the farewells of the peers.
  void remove(Packets& packets, double seconds) noexcept;

 private:
  Channel(const goss_messages& messages, double timeout_seconds) noexcept
      : messages_(messages), timeout_seconds_(timeout_seconds) {}

  static void end(void* library) noexcept;
  void release() noexcept;
  void drain(Packets& packets, const Deadline& deadline) const noexcept;
  void close() noexcept;

  goss_messages messages_;
  double timeout_seconds_;
  std::thread::id maker_ = std::this_thread::get_id();
  std::mutex mutex_;  // MPI_Finalize may come while the progress thread polls.
  void* handle_ = nullptr;
  bool is_closed_ = false;
  std::thread::id finalizer_;        // MPI has begun to end on this thread.
  Clock::time_point next_progress_;  // make_progress() does nothing before this time.
  int next_tag_ = 0;
  std::list<Packets> packets_;
};

}  // namespace gossamer::mpi
