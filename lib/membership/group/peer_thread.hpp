#pragma once

#include <memory>
#include <mutex>

#include "base/function_ref.hpp"
#include "lib/bootstrap/bootstrap.hpp"
#include "lib/membership/group/errands.hpp"
#include "lib/membership/group/meeting.hpp"
#include "lib/membership/group/peer.hpp"
#include "lib/membership/group/port.hpp"

namespace gossamer::group {

/// The state of the exchanges by which a member enters a view.
struct ViewEntry {
  std::uint64_t checksum = 0;     ///< The members compare this number on the way, which takes no round trip.
  bool checksums_differ = false;  ///< After the first exchange all members have the same answer.
};

/// A Peer with a new name, and the Port whose thread lets it give signs of life and vote whatever the program does. The
/// functions search(), search_again(), found() and publish() are for one other thread at a time.
class PeerThread {
 public:
  struct Options {
    Meeting meeting;
    Identity identity;  ///< It lacks the job and the name.
    std::string interface;
    double patience_seconds;
    double timeout_seconds;
    IdleHook idle_hook{};
  };

  /// `options` must outlive this object. Throws `system`.
  explicit PeerThread(const Options& options);
  /// Says farewell, and waits two seconds at most until that is sent. After Peer::leave_in_order() it first waits for
  /// the end of a vote, also for two seconds at most. The port stays open while a team uses it.
  ~PeerThread();
  PeerThread(PeerThread&&) = delete;

  [[nodiscard]] const std::shared_ptr<Port>& port() const noexcept { return port_; }
  [[nodiscard]] const Meeting& meeting() const noexcept { return options_.meeting; }

  /// Returns work(peer), for which the thread pauses. For work that changes nothing that the thread waits for.
  template <typename Work>
  auto look(Work&& work) {
    const std::lock_guard lock(port_->mutex());
    port_->lines();  // It throws if the thread has failed.
    return work(peer_);
  }
  /// The same for any work, which the peer then settles.
  template <typename Work>
  auto with(Work&& work) {
    return look([&](Peer& peer) {
      port_->wake();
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

  /// Begins to look for members at the places of the meeting. Waits so many seconds for the name service and the disk,
  /// and then makes do with the places that it knows.
  void search(double seconds);
  /// The same for a process that knows its group. It waits for a moment only, and a failure of the meeting is a
  /// warning.
  void search_again(const Log& log);
  /// Enters the first view, with the ranks and the alarm of `founders`. `run`: see Belonging. Collective and blocking.
  void found(Bootstrap& founders, std::uint64_t run);
  /// Says in the meeting's file, if there is one, where the members are. Waits for the disk for a moment
  /// only. A failure is a warning, perhaps of a later call.
  void publish(const Log& log);
  /// Sends a share behind the steps.
  void send_share(const Names& newcomers, Share share);
  /// Between the members of the present view, which has this number. Its exchanges throw `peer` once the view ends, and
  /// so does a communicator that is made by it. `entry` must outlive the bootstrap.
  [[nodiscard]] std::unique_ptr<Bootstrap> bootstrap(std::uint64_t view, ViewEntry& entry);

 private:
  static constexpr double kMomentSeconds = 0.1;

  void learn_places(double seconds);

  const Options& options_;
  bool knows_places_ = false;
  bool has_warned_ = false;  // of a failure of the meeting
  Errands<std::vector<MeetingPlace>> looking_up_;
  Errands<bool> publishing_;
  std::shared_ptr<Port> port_;
  Peer peer_;  // The port's mutex guards the peer.
};

}  // namespace gossamer::group
