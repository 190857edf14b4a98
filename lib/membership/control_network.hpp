#pragma once

#include <poll.h>

#include <memory>
#include <optional>

#include "base/deadline.hpp"
#include "net/contact.hpp"
#include "net/frame_stream.hpp"

namespace gossamer {
namespace group {
class NodeListener;
}

/// Carries the control messages between two ranks of a team, and ends when the other rank is lost. Destroying the
/// object closes the connection. The functions mean what those of FrameStream mean. No function blocks.
class ControlConnection {
 public:
  virtual ~ControlConnection() = default;

  /// It is readable when next() has something to do.
  [[nodiscard]] virtual int fd() const noexcept = 0;
  virtual void accept_up_to(std::size_t largest) noexcept = 0;
  virtual void send(std::uint32_t kind, Bytes payload) = 0;
  /// If this is true, next() is also due when fd() is writable.
  [[nodiscard]] virtual bool wants_write() const noexcept = 0;
  virtual std::optional<Frame> next() = 0;
  /// Once next() has returned the last frame: the errno with which the connection has ended, or 0 after a close.
  [[nodiscard]] virtual std::optional<int> end() const noexcept = 0;
  virtual void disconnect() noexcept = 0;

  /// See local_device() and round_trip_of().
  [[nodiscard]] virtual std::string device() const = 0;
  [[nodiscard]] virtual Clock::duration round_trip() const noexcept = 0;
};

/// Makes the control connections of one rank. No function blocks.
class ControlNetwork {
 public:
  struct Outcome {
    int rank;
    std::unique_ptr<ControlConnection> connection;  ///< It is null if the rank was not reached.
    std::string no_route{};                         ///< It then says what the rank's addresses have answered.
  };

  virtual ~ControlNetwork() = default;

  /// Other ranks connect by this blob, which begins with Contact::short_blob().
  [[nodiscard]] virtual std::vector<std::byte> address() const = 0;
  /// Begins to connect to a rank, which does the same. The caller waits for `timeout_seconds`.
  virtual void connect(int rank, Bytes address, bool same_host, double timeout_seconds) = 0;
  /// Returns the attempts that have ended. The function is due from time to time even if no descriptor is ready.
  virtual std::vector<Outcome> step() = 0;
  [[nodiscard]] virtual std::vector<pollfd> waits_for() const = 0;
  /// Says what the addresses of `rank` have answered so far. It is empty if this rank does not call there.
  [[nodiscard]] virtual std::string report(int rank) const = 0;
};

// Other ranks try the addresses of the network device `interface` first. Both functions throw `system`.

/// Each connection is a socket that the kernel watches, so the rank needs no thread. With a secret it is TLS.
std::unique_ptr<ControlNetwork> control_by_sockets(int rank, std::string_view interface, const Secret& secret,
                                                   const Binding& binding = {});
/// The connections go by the control links of the listener, which outlast them. `outer`: see
/// Bootstrap::outer_address().
std::unique_ptr<ControlNetwork> control_by_links(std::shared_ptr<group::NodeListener> listener,
                                                 std::string_view interface, const SocketAddress& outer);

}  // namespace gossamer
