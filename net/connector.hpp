#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/deadline.hpp"
#include "net/frame_stream.hpp"

namespace gossamer {

/// Closes a connection so that the other side does not take this process for dead.
void reset_connection(FrameStream& stream) noexcept;

/// A Connector reaches a process that listens at any of several addresses, and that proves by a handshake to be the
/// right one. It begins its attempts a little apart. No function blocks: call step() until it returns a stream.
class Connector {
 public:
  static constexpr double kHandshakeSeconds = 10;  ///< After this time a persistent connector gives an attempt up.
  /// Under TlsUse::if_public a side that sees a public address sends a frame of this kind. The caller then begins TLS.
  static constexpr std::uint32_t kStartTls = 0x534C54;

  struct Attempt {
    FrameStream stream;
    std::size_t candidate;  ///< This is the index of the address.
    Clock::time_point since;
    bool connected = false;
    bool has_replied = false;  ///< A handshake of two rounds notes here that it has made the first.
  };
  enum class Progress { none, succeeded, failed };
  /// A handshake gets each frame that arrives. If it throws an Error, the attempt has failed.
  using Handshake = std::function<Progress(Attempt&, const Frame&)>;

  /// This connector tries each address once, sends `greeting` if there is one, and expects `answer`. It gives up no
  /// attempt that has not failed: a busy process may answer late, and would take a dropped connection for a death.
  /// With a secret both frames go by TLS, as far as `use` says.
  Connector(std::vector<SocketAddress> candidates, std::optional<Frame> greeting, const Frame& answer,
            const Secret& secret = {}, TlsUse use = TlsUse::always);
  /// This connector is persistent: it tries the addresses again and again, and resets attempts that fail or stall.
  Connector(std::vector<SocketAddress> candidates, std::size_t frame_bytes, Handshake handshake)
      : candidates_(std::move(candidates)), frame_bytes_(frame_bytes), handshake_(std::move(handshake)) {}

  /// Holds for further attempts: see start_connect().
  void limit_segments(int bytes) noexcept { max_segment_bytes_ = bytes; }
  /// Continues all attempts. Returns the connection once there is one.
  std::optional<FrameStream> step();
  /// Says whether attempts have failed as often as there are addresses.
  [[nodiscard]] bool failed() const noexcept { return failures_.size() == candidates_.size(); }
  /// After failed(), this lets step() try each address once more.
  void restart() noexcept {
    begun_ = 0;
    failures_.clear();
    refusal_ = {};
  }
  /// Returns a text like "10.0.0.3:4242: Connection refused; [::1]:4242: no answer".
  [[nodiscard]] std::string report() const;
  /// Says which process has had another secret, or why OpenSSL has refused a handshake; or is empty.
  [[nodiscard]] const std::string& refusal() const noexcept { return refusal_; }
  [[nodiscard]] std::vector<Attempt>& attempts() noexcept { return attempts_; }
  [[nodiscard]] const std::vector<Attempt>& attempts() const noexcept { return attempts_; }
  [[nodiscard]] const SocketAddress& address_of(const Attempt& attempt) const { return candidates_[attempt.candidate]; }
  /// Appends the descriptors that step() waits for.
  void add_to(std::vector<pollfd>& ready) const;

 private:
  void begin_next(Clock::time_point now);
  Progress advance(Attempt& attempt);
  void greet(FrameStream& stream, bool by_tls) const;
  Progress note_failure(std::size_t candidate, const std::string& why);

  std::vector<SocketAddress> candidates_;
  std::optional<Frame> greeting_;
  Secret secret_;
  TlsUse use_ = TlsUse::always;
  std::size_t frame_bytes_;
  Handshake handshake_;
  bool is_persistent_ = true;
  int max_segment_bytes_ = 0;
  std::size_t begun_ = 0;
  Clock::time_point last_begun_{};
  std::vector<Attempt> attempts_;
  std::vector<std::string> failures_;  // Only the first are kept, as many as there are addresses.
  std::string refusal_;
};

}  // namespace gossamer
