#pragma once

#include <memory>

#include "base/function_ref.hpp"
#include "lib/bootstrap/bootstrap.hpp"
#include "lib/membership/group/background_task.hpp"
#include "lib/membership/group/local_node.hpp"
#include "lib/membership/group/node_listener.hpp"
#include "lib/membership/group/seeds.hpp"

namespace gossamer::group {

/// The state of the exchanges by which a member enters a view.
struct ViewEntry {
  std::uint64_t checksum = 0;     ///< The members compare this number on the way, which takes no round trip.
  bool checksums_differ = false;  ///< After the first exchange all members have the same answer.
  /// It is called now and then while the member with this name keeps the exchange waiting. It may be empty.
  std::function<void(const std::string&)> on_missing{};
};

/// A LocalNode with a new id, and the NodeListener whose thread lets it give signs of life and vote whatever the
/// program does. The functions search(), search_again(), found() and publish() are for one other thread at a time.
class NodeThread {
 public:
  struct Options {
    Seeds seeds;
    Identity identity;  ///< It lacks the job and the id.
    Binding binding;
    std::string interface;
    double patience_seconds;
    double timeout_seconds;
    double call_timeout_seconds = timeout_seconds;  ///< The members wait so long for a member that lives.
    IdleHook idle_hook{};
  };

  /// `options` must outlive this object. Throws `system`.
  explicit NodeThread(const Options& options);
  /// Sends a Leave, and waits two seconds at most until that is sent. After LocalNode::leave_in_order() it first waits
  /// for the end of a vote, also for two seconds at most. The listener stays open while a team uses it.
  ~NodeThread();
  NodeThread(NodeThread&&) = delete;

  [[nodiscard]] const std::shared_ptr<NodeListener>& listener() const noexcept { return listener_; }
  /// Returns Seeds::words(), with the trouble that the last search has had.
  [[nodiscard]] std::string where_it_looks() const;

  /// Returns work(node), for which the thread pauses. For work that changes nothing that the thread waits for.
  template <typename Work>
  auto look(Work&& work) {
    const Lock lock(listener_->mutex());
    listener_->links();  // It throws if the thread has failed.
    return work(node_);
  }
  /// The same for any work, which the node then settles.
  template <typename Work>
  auto with(Work&& work) {
    return look([&](LocalNode& node) {
      listener_->wake();
      if constexpr (std::is_void_v<decltype(work(node))>) {
        work(node);
        node.settle();
      } else {
        auto result = work(node);
        node.settle();
        return result;
      }
    });
  }
  /// Blocks until `is_over(node)`, or for so many seconds, in which the process is not suspended. Returns the last
  /// answer. Throws like expect_no_interruption().
  bool wait(double seconds, FunctionRef<bool(LocalNode&)> is_over);

  /// Begins to look for members at the seeds. Waits so many seconds for the name service and the disk,
  /// and then makes do with the seeds that it knows.
  void search(double seconds);
  /// The same for a process that knows its group. It waits for a moment only, and a failure to find the seeds is a
  /// warning.
  void search_again(const Log& log);
  /// Enters the first view, with the ranks and the revocation of `founders`. `run`: see JobIdentity. Collective and
  /// blocking.
  void found(Bootstrap& founders, std::uint64_t run);
  /// Says in the file of the seeds, if there is one, where the members are. Waits for the disk for a moment
  /// only. A failure is a warning, perhaps of a later call.
  void publish(const Log& log);
  /// Sends a chunk behind the steps.
  void send_chunk(const NodeIds& newcomers, SnapshotChunk chunk);
  /// Between the members of the present view, which has this number. Its exchanges throw `peer` once the view ends, and
  /// so does a communicator that is made by it. `entry` must outlive the bootstrap.
  [[nodiscard]] std::unique_ptr<Bootstrap> bootstrap(std::uint64_t view, ViewEntry& entry);

 private:
  static constexpr double kMomentSeconds = 0.1;

  void learn_seeds(double seconds);

  const Options& options_;
  bool knows_seeds_ = false;
  bool has_warned_ = false;  // of a failure to find the seeds
  std::string trouble_of_seeds_;
  BackgroundTask<Seeds::Found> looking_up_;
  BackgroundTask<bool> publishing_;
  std::shared_ptr<NodeListener> listener_;
  LocalNode node_ GOSSAMER_GUARDED_BY(listener_->mutex());
};

}  // namespace gossamer::group
