#pragma once

#include <functional>
#include <list>
#include <vector>

#include "base/deadline.hpp"
#include "net/frame_stream.hpp"
#include "net/port.hpp"

namespace gossamer {

/// An Acceptor owns a listening port, and holds the accepted connections until their handshakes end. To make room it
/// closes the oldest connection that has neither a transcript nor a valid start of TLS, or else the oldest. No function
/// blocks.
class Acceptor {
 public:
  struct Connection {
    FrameStream stream;
    SocketAddress address;
    Clock::time_point since = Clock::now();
    std::vector<std::byte> transcript{};  ///< The handshake notes here what it must remember.
  };
  struct Limits {
    std::size_t connections;          ///< So many are held at most, and so many are accepted by one call.
    std::size_t frame_bytes;          ///< This is the largest payload that a handshake receives.
    bool yields_descriptors = false;  ///< If set, room is also made when the process cannot open another file.
    /// A connection is held for at least so long. While the limit is reached, newer ones wait in the system's queue.
    Clock::duration patience{};
    /// When the process cannot open another file, the acceptor waits so long before it accepts again.
    Clock::duration rest{};
  };
  /// A handshake reads what has arrived, and may take the stream. It returns true when it has ended, well or badly.
  using Handshake = std::function<bool(Connection&)>;

  Acceptor(Port listener, const Limits& limits) noexcept : listener_(std::move(listener)), limits_(limits) {}

  [[nodiscard]] const Port& listener() const noexcept { return listener_; }
  [[nodiscard]] std::uint16_t port() const { return listener_.number(); }
  /// Continues the handshakes of the connections that are held, oldest first.
  void serve(const Handshake& handshake) { pending_.remove_if(std::cref(handshake)); }
  /// Accepts the connections that wait, and begins their handshakes. If this side speaks first, `greet` does that.
  void accept(const Handshake& handshake, const std::function<void(Connection&)>& greet = {});
  /// Appends the descriptors that serve() and accept() wait for. The first are those of the port.
  void add_to(std::vector<pollfd>& ready) const;
  /// Closes the port and the connections that are held.
  void close() noexcept { *this = Acceptor({}, limits_); }

 private:
  [[nodiscard]] bool may_close(const Connection& connection) const noexcept;
  [[nodiscard]] bool may_accept() const noexcept;
  void make_room();

  Port listener_;
  Limits limits_;
  Clock::time_point rests_until_{};
  std::list<Connection> pending_;  // The oldest comes first.
};

}  // namespace gossamer
