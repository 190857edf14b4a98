#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>
#include <thread>

#include "base/function_ref.hpp"
#include "lib/bootstrap/bootstrap.hpp"
#include "lib/membership/group/meeting.hpp"
#include "lib/membership/group/peer.hpp"

namespace gossamer::group {

/// A Peer with a new name, and the thread that lets it give signs of life and vote whatever the program does. The
/// functions are for one other thread at a time.
class PeerThread {
 public:
  struct Options {
    Meeting meeting;
    Secret secret;
    std::string interface;
    double patience_seconds;
    double timeout_seconds;
    PortRange data_ports;  ///< on one of which the transport will listen
    bool trusts_closes;    ///< see Identity
  };

  /// `options` must outlive this object. Throws `system`.
  explicit PeerThread(const Options& options);
  /// Says farewell, and waits two seconds at most until that is sent.
  ~PeerThread();
  PeerThread(PeerThread&&) = delete;

  /// Returns work(peer), for which the thread pauses. For work that changes nothing that the thread waits for.
  template <typename Work>
  auto look(Work&& work) {
    const std::lock_guard lock(mutex_);
    if (failure_) std::rethrow_exception(failure_);
    return work(peer_);
  }
  /// The same for any work, which the peer then settles.
  template <typename Work>
  auto with(Work&& work) {
    return look([&](Peer& peer) {
      eventfd_write(wake_.get(), 1);
      if constexpr (std::is_void_v<decltype(work(peer))>) {
        work(peer);
        peer.settle();
      } else {
        auto result = work(peer);
        peer.settle();
        return result;
      }
    });
  }
  /// Blocks until `is_over(peer)`, or for so many seconds, in which the process is not suspended. Returns the last
  /// answer.
  bool wait(double seconds, FunctionRef<bool(Peer&)> is_over);

  /// Begins to look for members at the places of the meeting. May block in the name service.
  void search();
  /// Enters the first view, with the ranks and the alarm of `founders`. `run`: see Belonging. Collective and blocking.
  void found(Bootstrap& founders, std::uint64_t run);
  /// Says in the meeting's file, if there is one, where the members are. A failure is a warning.
  void publish(const Log& log);
  /// Sends a share behind the steps.
  void feed(Name newcomer, Share share);
  /// Between the members of the present view, which has this number. Its exchanges throw `peer` once the view ends, and
  /// so does a communicator that is made by it.
  [[nodiscard]] std::unique_ptr<Bootstrap> bootstrap(std::uint64_t view);

 private:
  void run() noexcept;
  void serve();
  void learn_places();

  const Options& options_;
  bool knows_places_ = false;
  Fd wake_;
  std::mutex mutex_;  // guards the members up to thread_
  std::condition_variable served_;
  Peer peer_;
  bool stopping_ = false;
  std::exception_ptr failure_;
  std::thread thread_;
};

}  // namespace gossamer::group
