#pragma once

#include <condition_variable>
#include <exception>
#include <thread>

#include "base/idle_hook.hpp"
#include "base/mutex.hpp"
#include "lib/membership/group/control_inboxes.hpp"
#include "lib/membership/group/control_links.hpp"

namespace gossamer::group {

/// The one listening port of a process that outlives others, under on_failure=continue and shrink. The listener has the
/// ControlLinks that find failures, the pool of data connections, and a thread that serves both whatever the program
/// does. Any thread may call the member functions.
class NodeListener {
 public:
  /// What runs on the control links besides the teams' control messages. The listener calls these functions with its
  /// mutex held.
  struct Protocol {
    std::function<void(const std::vector<ControlLinks::Event>&)> take;
    std::function<Clock::time_point()> due;  ///< By then take() must be called, even without events.
  };

  /// Draws a new id. See ControlLinks for the arguments. Throws `system`.
  NodeListener(Identity self, Port listener, std::string_view interface, double patience_seconds);
  ~NodeListener() { close(); }
  NodeListener(NodeListener&&) = delete;

  /// Ends the thread, the control links and the listening. The others then take this process for dead.
  void close() noexcept;
  [[nodiscard]] const std::shared_ptr<tcp::StreamPool>& streams() const noexcept { return streams_; }
  /// Lets the thread look at what has changed.
  void wake() const noexcept { wake_.raise(); }
  /// Blocks until `is_over`, which is called with the mutex held, or for so many seconds in which the process is not
  /// suspended. Returns the last answer. Throws like links().
  bool wait(double seconds, FunctionRef<bool()> is_over, const IdleHook& idle_hook = {});

  [[nodiscard]] Mutex& mutex() noexcept GOSSAMER_ANNOTATE(lock_returned(mutex_)) { return mutex_; }
  /// Throws what has ended the thread, or `peer` after close().
  ControlLinks& links() GOSSAMER_REQUIRES(mutex_);
  [[nodiscard]] bool has_links() const noexcept GOSSAMER_REQUIRES(mutex_) { return links_.has_value(); }
  /// Null if there is no such control link.
  [[nodiscard]] ControlLink* link_to(NodeId other) noexcept GOSSAMER_REQUIRES(mutex_);
  [[nodiscard]] ControlInboxes& inboxes() noexcept GOSSAMER_REQUIRES(mutex_) { return inboxes_; }
  void set_protocol(std::optional<Protocol> protocol) noexcept GOSSAMER_REQUIRES(mutex_) {
    protocol_ = std::move(protocol);
  }

 private:
  void run() noexcept;
  void serve() GOSSAMER_REQUIRES(mutex_);
  [[nodiscard]] std::optional<int> end_of(NodeId other, Reach reach) noexcept GOSSAMER_REQUIRES(mutex_);
  void announce_fork(bool is_forking) noexcept;

  Event wake_;
  Mutex mutex_;
  std::condition_variable served_;
  std::optional<ControlLinks> links_ GOSSAMER_GUARDED_BY(mutex_);  // It is empty just if is_closed_ or failure_ is set.
  bool is_closed_ GOSSAMER_GUARDED_BY(mutex_) = false;
  ControlInboxes inboxes_ GOSSAMER_GUARDED_BY(mutex_);
  std::optional<Protocol> protocol_ GOSSAMER_GUARDED_BY(mutex_);
  std::exception_ptr failure_ GOSSAMER_GUARDED_BY(mutex_);
  std::shared_ptr<tcp::StreamPool> streams_;
  ForkNotice fork_notice_{[this](bool is_forking) { announce_fork(is_forking); }};
  std::jthread thread_;
};

}  // namespace gossamer::group
