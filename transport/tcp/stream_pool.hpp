#pragma once

#include <map>
#include <mutex>
#include <set>

#include "net/event.hpp"
#include "transport/tcp/stream_source.hpp"

namespace gossamer::tcp {

/// Holds the connections of a process that outlast its endpoints. The owner of the process's port makes the
/// connections, and one endpoint after the other borrows them. Any thread may call the member functions.
///
/// Two endpoints of a pool must not have the same peer at the same time.
class StreamPool : public std::enable_shared_from_this<StreamPool> {
 public:
  /// A random number stands for each process.
  using Process = std::uint64_t;

  StreamPool(Process self, std::uint16_t port) : self_(self), port_(port) {}

  /// Returns the source for one endpoint.
  [[nodiscard]] std::unique_ptr<StreamSource> lease();

  // ---- For the owner of the port
  // -------------------------------------------------------------------------------------
  /// This event is raised when lacking() may have grown, and when take_stalls() has news.
  [[nodiscard]] const Event& demand() const noexcept { return demand_; }
  /// Says how many more connections to `other` are wanted. The first is wanted before any endpoint asks for it.
  [[nodiscard]] std::size_t lacking(Process other);
  void add(Process other, FrameStream connection);
  /// Tells the endpoints that wait for a first connection to `other` why none comes.
  void note_no_route(Process other, std::string report);
  /// Returns what the endpoints have told StreamSource::note_stall() since the last call.
  [[nodiscard]] std::map<Process, Clock::duration> take_stalls();
  /// Resets the connections to `other`, which may not know of the drop and go on sending. Those that are lent end when
  /// they come back.
  void drop(Process other);

 private:
  class Lease;
  struct Streams {
    std::vector<std::unique_ptr<Stream>> idle;
    std::set<const Stream*> lent;
    std::size_t wanted = 1;
    std::string no_route;

    [[nodiscard]] std::size_t count() const noexcept { return idle.size() + lent.size(); }
  };

  const Process self_;
  const std::uint16_t port_;
  Event demand_;
  std::mutex mutex_;  // This mutex guards the following fields.
  std::map<Process, Streams> streams_;
  std::map<Process, Clock::duration> stalls_;
  std::set<const Event*> supplies_;  // Each lease waits for one of these events.
  std::uint64_t sessions_ = 0;
};

}  // namespace gossamer::tcp
