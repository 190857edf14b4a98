#pragma once

#include <poll.h>

#include <memory>
#include <string>
#include <vector>

#include "transport/tcp/stream.hpp"

namespace gossamer::tcp {

/// An endpoint gets its connections from a source. Handshakes makes them for that endpoint alone, and a StreamPool
/// lends connections that outlast the endpoint. No function blocks.
class StreamSource {
 public:
  struct Arrival {
    int rank;
    std::unique_ptr<Stream> stream;  ///< It is null if the rank was not reached.
    bool is_first_outgoing = false;  ///< The endpoint may ask for further connections to this rank.
    std::string no_route{};          ///< Without a stream, this says what the rank's addresses have answered.
  };

  virtual ~StreamSource() = default;
  [[nodiscard]] virtual std::vector<std::byte> address() const = 0;
  [[nodiscard]] virtual std::uint16_t port() const noexcept = 0;
  /// Throws `argument` or `corrupt` for bytes that are no address().
  virtual void connect(int peer, Bytes address, bool same_host) = 0;
  /// Asks for one more connection, over the same route as `socket`. Says whether an arrival is sure to follow.
  virtual bool connect_again(int peer, const Fd& socket) = 0;
  virtual std::vector<Arrival> step() = 0;
  /// While this is true, step() is due from time to time even if no descriptor is ready.
  [[nodiscard]] virtual bool is_connecting() const noexcept = 0;
  /// Returns the descriptors that step() waits for.
  [[nodiscard]] virtual std::vector<pollfd> waits_for() const = 0;
  /// A stream to the peer has had this Stream::stall(), so the calls will probably run into their timeout.
  virtual void note_stall(int peer, Clock::duration stall) = 0;
  /// The endpoint has done with the stream. The buffers of the stream's sends must still be valid.
  virtual void give_back(int peer, std::unique_ptr<Stream> stream) noexcept = 0;
};

}  // namespace gossamer::tcp
