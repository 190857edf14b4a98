#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.hpp"
#include "base/error.hpp"
#include "base/secret.hpp"
#include "base/spec.hpp"

namespace gossamer {

namespace tcp {
class StreamPool;
}

/// One posted send or receive. The caller owns the Transfer and its buffer, and must not move or free them until the
/// transfer is done. After Endpoint::abandon() the caller may free the Transfer, and the buffer if it is `lent`; other
/// buffers once the endpoint has halted or is destroyed. The buffer of a failed transfer must stay as long.
struct Transfer {
  enum class State : std::uint8_t { idle, pending, done };

  State state = State::idle;
  /// Once done: ok, peer (connection lost), corrupt (message longer than the buffer) or system.
  Status status = Status::ok;
  std::size_t bytes = 0;  ///< once done: bytes received
  int peer = -1;
  bool lent = false;  ///< set by the caller: the buffer may go as soon as the transfer is abandoned
  /// The caller sets this if progress() follows soon. A send may then wait, in order to leave together with others.
  bool may_wait = false;
  /// Called once, by progress(), when a pending transfer becomes done; never by send() and receive().
  void (*notify)(Transfer&) noexcept = nullptr;
  void* context = nullptr;  ///< free for the caller, for use in notify
  void* handle = nullptr;   ///< for the endpoint only
};

/// An endpoint begins a transfer by this function.
inline void make_pending(Transfer& transfer, int peer, void* handle) noexcept {
  transfer.peer = peer;
  transfer.handle = handle;
  transfer.state = Transfer::State::pending;
  transfer.status = Status::ok;
  transfer.bytes = 0;
}

/// Ends a transfer within send() or receive().
inline void settle(Transfer& transfer, Status status, std::size_t bytes) noexcept {
  transfer.status = status;
  transfer.bytes = bytes;
  transfer.handle = nullptr;
  transfer.state = Transfer::State::done;
}

/// Ends a transfer within progress().
inline void settle_and_notify(Transfer& transfer, Status status, std::size_t bytes) noexcept {
  settle(transfer, status, bytes);
  if (transfer.notify != nullptr) transfer.notify(transfer);
}

/// What has come from a peer so far.
struct Received {
  std::uint64_t bytes = 0;     ///< also of messages that are still arriving
  std::uint64_t messages = 0;  ///< that have arrived whole
  bool is_partial = false;     ///< A message is still arriving, and later ones may have overtaken it.
};

inline constexpr std::size_t kLongestCause = 512;  ///< See Endpoint::announce_failure().

/// Whether this rank's own link to the network works, once a connection has been lost.
enum class OwnLink { up, in_doubt, down };

/// This rank's end of a transport. No function blocks; any thread may call, but only one at a time.
///
/// Messages match by (sender, tag). The caller makes sure that no two senders use the same tag towards one receiver at
/// the same time, so that a transport may match by the tag alone. Messages of one sender with equal tags arrive in the
/// order in which they were sent.
class Endpoint {
 public:
  virtual ~Endpoint() = default;

  /// The address by which peers connect to this endpoint: opaque bytes, at most 16 KiB, which the bootstrap exchanges.
  [[nodiscard]] virtual std::vector<std::byte> address() const = 0;
  /// Connects to `peer`. Called once for each neighbour in the topology, before any transfer with it. Throws `system`,
  /// naming the peer, when there is no route.
  virtual void connect(int peer, Bytes address, bool same_host) = 0;

  /// Posts a send of `data` to a connected peer. If the transfer is done when send() returns, notify is not called. A
  /// message may have zero bytes.
  virtual void send(int peer, std::uint64_t tag, Bytes data, Transfer& transfer) = 0;
  /// Like send(), for a message whose last bytes are in a second buffer. `message` has room for `tail` at its end, and
  /// an endpoint that cannot send two buffers copies the tail there.
  virtual void send_with_tail(int peer, std::uint64_t tag, MutableBytes message, Bytes tail, Transfer& transfer) {
    std::ranges::copy(tail, message.last(tail.size()).begin());
    send(peer, tag, message, transfer);
  }
  /// Posts a receive. A message longer than `buffer` fails the transfer with `corrupt`; of a shorter one
  /// `transfer.bytes` tells the length.
  virtual void receive(int peer, std::uint64_t tag, MutableBytes buffer, Transfer& transfer) = 0;
  /// Advances and completes transfers; true when anything happened. Calls notify, which must not call the endpoint.
  virtual bool progress() = 0;
  /// Gives up on a pending transfer. The endpoint never touches `transfer` again, nor a buffer that is `lent`, but may
  /// still read or write another buffer until it has halted or is destroyed.
  virtual void abandon(Transfer& transfer) noexcept = 0;
  /// After a failure that ends the communicator: returns when no buffer of any transfer is read or written any more,
  /// and waits for no peer. Then only abandon(), describe() and the destructor are called. For endpoints that touch no
  /// buffer after abandon() there is nothing to do.
  virtual void halt() noexcept {}
  /// Before halt(), if no control connection tells of the failure: lets the peers' transfers with this rank fail, and
  /// gives the peers a copy of `cause`, which has at most kLongestCause bytes.
  virtual void announce_failure(Bytes /*cause*/) noexcept {}
  /// The cause that the peer has announced, or no bytes. It is there before the peer's failure ends any transfer.
  [[nodiscard]] virtual Bytes cause_of(int /*peer*/) const noexcept { return {}; }
  /// Whether a receive may read the sender's memory even after the sender has halted. The sender's program may have
  /// changed that memory by then. The answer stays the same from the last connect() on.
  [[nodiscard]] virtual bool reads_peers_memory() const noexcept { return false; }
  /// Shows that a long message is on its way. Zeros for a rank that is not connected, and from endpoints that see whole
  /// messages only.
  [[nodiscard]] virtual Received received_from(int /*peer*/) const noexcept { return {}; }
  /// A peer whose connection has been lost, once for each. No transfer need fail of such a loss: a send may have been
  /// done before its message was lost. An endpoint that announces failures also reports a peer that has ended.
  virtual std::optional<int> take_lost_peer() noexcept { return std::nullopt; }
  /// Tells whose fault a lost connection is. While the link is `in_doubt`, progress() is finding that out. Endpoints
  /// that share their network with the control connections need not know: the control connections are then lost, too.
  [[nodiscard]] virtual OwnLink link() const noexcept { return OwnLink::up; }
  /// The caller has learnt that `peer` is dead, or has ended. The silence of that peer says nothing about this rank's
  /// link.
  virtual void forget(int /*peer*/) noexcept {}
  /// Why transfers fail with `system` through no fault of their peers, and the cure. Empty if there is no such reason.
  [[nodiscard]] virtual std::string_view failure() const noexcept { return {}; }

  /// A descriptor to sleep on. After arm() has returned true it becomes readable when progress() has something to do.
  /// It stays the same from the last connect() on.
  [[nodiscard]] virtual int event_fd() const noexcept = 0;
  /// To be called before sleeping on event_fd(). False when progress() has something to do already.
  virtual bool arm() = 0;

  /// The devices and protocols in use, for `goss_comm_describe`; several lines.
  [[nodiscard]] virtual std::string describe() const = 0;
};

/// How a rank uses RDMA. The ranks agree on that before they open their endpoints, see transport/rdma.hpp.
struct RdmaPlan {
  std::vector<std::string> ports;  ///< as UCX names them, "mlx5_0:1"; empty if `peers` is
  std::string tls;                 ///< see RdmaOffer
  bool copies = false;             ///< see RdmaOffer
  std::vector<int> peers;          ///< that this rank reaches by RDMA, ascending
  /// Some of the peers, each on another host. If there are several and none can be reached, this rank's link is down.
  std::vector<int> witnesses;
};

/// What an endpoint is told about the ranks when it is opened.
struct EndpointContext {
  int rank = 0;
  int size = 1;
  bool any_same_host = true;   ///< some neighbour in the topology is on this host
  bool any_other_host = true;  ///< some neighbour in the topology is on another host
  std::string interface;       ///< network device to use; empty: the transport's choice
  bool survives = false;       ///< the other ranks must be able to go on when one fails
  bool shares_memory = true;   ///< ranks of one host may open each other's files
  /// The network devices by which the ranks of this host have reached other hosts. Empty: any.
  std::vector<std::string> devices = {};
  bool any_wants_ucx = false;                     ///< some rank has a Site::reason_for_ucx
  double timeout_seconds = 30;                    ///< for which a peer may be out of reach
  double call_timeout_seconds = timeout_seconds;  ///< for which a peer that lives may stall
  RdmaPlan rdma = {};
  Secret secret = {};  ///< By this tcp encrypts its connections. No other transport can.
  TlsUse tls = TlsUse::always;
  /// Unless this is null, tcp adds the time that it spends on encrypting and decrypting.
  std::shared_ptr<std::atomic<double>> tls_seconds = nullptr;
  /// Unless this is null, tcp borrows its connections here, and opens no port.
  std::shared_ptr<tcp::StreamPool> streams = nullptr;
};

/// One line of the registry.
struct TransportEntry {
  std::string_view name;
  std::string_view summary;
  std::span<const Key> keys;
  /// Null if only a Carrier opens the transport's endpoints.
  std::unique_ptr<Endpoint> (*open)(const Options& options, const EndpointContext& context);
  bool same_process;  ///< ranks are threads of one process
};

std::span<const TransportEntry> transports() noexcept;
const TransportEntry& find_transport(std::string_view name);  ///< throws `argument`, listing the known

}  // namespace gossamer
