#pragma once

#include <sys/types.h>
#include <sys/uio.h>

#include <span>

#include "tests/members/simulator/network.hpp"
#include "tests/members/simulator/process.hpp"

namespace gossamer::faults {

/// What a program sees of a TCP socket of Linux: bytes in order, repetitions after growing pauses, and the difference
/// between a close and a reset. There is no congestion control, and no limit on the bytes that wait for a reader.
/// Functions that fail return −errno.
class Socket final : public File, public std::enable_shared_from_this<Socket> {
 public:
  static constexpr unsigned kSegmentBytes = 1448;

  struct End {
    std::uint32_t address = 0;
    std::uint16_t port = 0;
  };
  /// What TCP_INFO tells.
  struct Facts {
    unsigned repetitions = 0;  ///< of the oldest packet without an answer
    unsigned probes = 0;       ///< These attempts have failed at once, since the host has lost the socket's address.
    Time sent{0};
    Time answered{0};
    Time round_trip{0};
    std::size_t unacknowledged_bytes = 0;
  };

  explicit Socket(Process& process) : process_(process), host_(process.host), timeline_(process.timeline) {}

  int bind(End end);
  int listen();
  /// Null if no connection waits.
  std::shared_ptr<Socket> accept();
  int connect(End to);
  ssize_t send(std::span<const iovec> parts);
  ssize_t receive(std::span<const iovec> parts);
  void close() override;
  [[nodiscard]] unsigned events() const override;
  int take_error() noexcept { return std::exchange(error_, 0); }

  [[nodiscard]] bool is_connected() const noexcept { return state_ == State::connected; }
  [[nodiscard]] bool is_in_use() const noexcept { return is_connected() && !is_closed_; }
  [[nodiscard]] const Host& remote_host() const noexcept { return *remote_host_; }
  [[nodiscard]] End local() const noexcept { return local_; }
  [[nodiscard]] End remote() const noexcept { return remote_; }
  [[nodiscard]] const Facts& facts() const noexcept { return facts_; }

  /// A firewall drops all packets of this connection from now on.
  void forget() noexcept;
  /// A firewall sends a reset to both ends.
  void cut();
  /// The host loses its power, and afterwards knows nothing of this connection.
  void erase() noexcept { state_ = State::ended; }

  bool resets_at_close = false;   ///< SO_LINGER
  bool repeats_linearly = false;  ///< TCP_THIN_LINEAR_TIMEOUTS

 private:
  enum class State { unconnected, listening, connecting, connected, ended };
  /// The first packet of each side opens the connection, and another packet without bytes closes it.
  using Packet = std::shared_ptr<const std::vector<std::byte>>;

  void post(std::vector<std::byte> bytes);
  void transmit();
  void carry(std::size_t bytes, std::function<void()> arrive);
  void set_timer();
  void take_timeout();
  void take_call(Host& callee);
  void take(std::uint64_t number, const Packet& packet);
  void take_acknowledgement(std::uint64_t count);
  void take_reset();
  void reset();
  [[nodiscard]] bool has_address() const noexcept;

  Process& process_;
  Host& host_;
  Timeline& timeline_;
  State state_ = State::unconnected;
  End local_;
  End remote_;
  Host* remote_host_ = nullptr;
  std::shared_ptr<Socket> peer_;               // The two ends keep each other until the run ends.
  std::weak_ptr<Socket> listener_;             // It gets this socket when the connection stands.
  std::deque<std::shared_ptr<Socket>> calls_;  // These connections wait for accept().
  int error_ = 0;
  bool is_closed_ = false;
  bool is_forgotten_ = false;

  std::deque<Packet> unacknowledged_;
  std::uint64_t acknowledged_ = 0;  // This counts packets, as the next field does.
  std::size_t under_way_ = 0;       // So many of unacknowledged_ have been sent since the last timeout.
  Time last_arrival_{0};
  Time timeout_{0};
  bool has_timer_ = false;
  Facts facts_;

  std::uint64_t received_ = 0;
  std::deque<Packet> unread_;
  std::size_t read_ = 0;  // of the first packet's bytes
  bool has_peer_closed_ = false;
};

}  // namespace gossamer::faults
