#include "transport/mpi/endpoint.hpp"

#include <sys/timerfd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <exception>
#include <map>
#include <thread>
#include <utility>
#include <vector>

#include "base/fd.hpp"
#include "transport/mpi/channel.hpp"
#include "transport/mpi/inbox.hpp"
#include "transport/mpi/outbox.hpp"

namespace gossamer::mpi {
namespace {

/// A rank that ends its communicator waits so long for its peers. Until then their asynchronous gossip goes on.
constexpr double kLingerSeconds = 5;

/// Long pieces save work. But MPI sends a piece above its eager limit only when the receiver has answered. Over TCP
/// that answer waits behind the receiver's own data, and the link falls idle meanwhile.
std::size_t piece_bytes_over(Network network) noexcept {
  constexpr std::size_t kEagerInOpenMpi = 60 * 1024;
  if (network == Network::rdma) return kLongestPiece;
  return network == Network::tcp_of_open_mpi ? kEagerInOpenMpi : kShortBytes;
}

class MpiEndpoint final : public Endpoint, private PacketHandler {
 public:
  MpiEndpoint(Channel& channel, const EndpointContext& context, EndpointSettings settings);
  ~MpiEndpoint() override;
  MpiEndpoint(MpiEndpoint&&) = delete;

  [[nodiscard]] std::vector<std::byte> address() const override { return {}; }
  void connect(int peer, Bytes address, bool same_host) override;
  void send(int peer, std::uint64_t tag, Bytes data, Transfer& transfer) override;
  void receive(int peer, std::uint64_t tag, MutableBytes buffer, Transfer& transfer) override;
  bool progress() override;
  void abandon(Transfer& transfer) noexcept override;
  void halt() noexcept override { linger_seconds_ = 0; }
  void announce_failure(Bytes cause) noexcept override;
  [[nodiscard]] Bytes cause_of(int peer) const noexcept override;
  [[nodiscard]] Received received_from(int peer) const noexcept override;
  std::optional<int> take_lost_peer() noexcept override;
  [[nodiscard]] std::string_view failure() const noexcept override { return failure_; }
  [[nodiscard]] int event_fd() const noexcept override { return timer_.get(); }
  bool arm() override;
  [[nodiscard]] std::string describe() const override;

 private:
  struct Peer {
    Peer(Packets& packets, int rank, std::size_t piece_bytes) : inbox(rank), outbox(packets, rank, piece_bytes) {}
    bool fail_all(Status status) noexcept {
      const bool has_receives = inbox.fail_all(status);
      return outbox.fail_all(status) || has_receives;
    }

    Inbox inbox;
    Outbox outbox;
    bool is_gone = false;
    std::vector<std::byte> cause;  // of its failure
  };

  void on_packet(int peer, const Head& head, Bytes piece) override { peer_of(peer).inbox.on_packet(head, piece); }
  bool awaits(int peer) override { return peer_of(peer).inbox.is_waiting(); }
  void on_sent(int peer) override { peer_of(peer).outbox.on_sent(); }
  void on_farewell(int peer, std::optional<Bytes> cause) override {
    if (cause) peer_of(peer).cause.assign(cause->begin(), cause->end());
    const auto place = cause ? leaving_.begin() + static_cast<std::ptrdiff_t>(gone_) : leaving_.end();
    leaving_.emplace(place, peer, Deadline::in(cause ? 0 : kLingerSeconds));
  }

  Peer& peer_of(int rank);
  Status status_of_new_transfer(const Peer& peer);
  bool fail_transfers();
  bool lose_peers_that_have_left() noexcept;

  Channel& channel_;
  Packets& packets_;
  int rank_;
  double linger_seconds_;
  EndpointSettings settings_;
  Fd timer_;  // It ends the pause between two polls.
  std::map<int, Peer> peers_;
  std::vector<std::pair<int, Deadline>> leaving_;  // These peers have said farewell, and will be gone then.
  std::size_t gone_ = 0;                           // The first so many of them are gone.
  std::size_t reported_ = 0;                       // take_lost_peer() has returned the first so many.
  std::string failure_;
  bool has_moved_ = true;  // Something has happened since the last arm().
  Clock::time_point idle_since_{};
  bool may_block_ = false;  // A simulated rank has nothing to do until the next message.
};

MpiEndpoint::MpiEndpoint(Channel& channel, const EndpointContext& context, EndpointSettings settings)
    : channel_(channel),
      packets_(channel.add()),
      rank_(context.rank),
      linger_seconds_(std::min(context.timeout_seconds, kLingerSeconds)),
      settings_(std::move(settings)) {
  if (channel.messages().is_simulated != 0) return;
  timer_ = Fd(::timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC));
  if (!timer_.valid()) fail(Status::system, "transport mpi: no file descriptor for a timer: ", std::strerror(errno));
}

MpiEndpoint::~MpiEndpoint() {
  const std::unique_lock lock = channel_.lock();
  channel_.remove(packets_, linger_seconds_);
}

void MpiEndpoint::connect(int peer, Bytes /*address*/, bool same_host) {
  const std::unique_lock lock = channel_.lock();
  if (!channel_.obstacle().empty()) fail(Status::system, channel_.obstacle());
  peers_.try_emplace(peer, packets_, peer, same_host ? kLongestPiece : piece_bytes_over(settings_.network));
  packets_.connect(peer);
}

void MpiEndpoint::send(int peer, std::uint64_t tag, Bytes data, Transfer& transfer) {
  const std::unique_lock lock = channel_.lock();
  Peer& to = peer_of(peer);
  transfer.peer = peer;
  if (const Status status = status_of_new_transfer(to); status != Status::ok) return settle(transfer, status, 0);
  to.outbox.add(tag, data, transfer);
  has_moved_ = true;
  try {
    to.outbox.flush();
  } catch (const std::exception& error) {
    failure_ = error.what();  // The next progress() fails all transfers.
  }
}

void MpiEndpoint::receive(int peer, std::uint64_t tag, MutableBytes buffer, Transfer& transfer) {
  const std::unique_lock lock = channel_.lock();
  Peer& from = peer_of(peer);
  from.inbox.receive(tag, buffer, transfer);
  has_moved_ = true;
  if (transfer.state == Transfer::State::done) return;
  if (const Status status = status_of_new_transfer(from); status != Status::ok) {
    from.inbox.abandon(transfer);
    settle(transfer, status, 0);
  }
}

bool MpiEndpoint::progress() {
  const std::unique_lock lock = channel_.lock();
  if (!failure_.empty() || !channel_.obstacle().empty()) return fail_transfers();
  bool has_moved = lose_peers_that_have_left();
  try {
    has_moved |= packets_.poll(this, std::exchange(may_block_, false));
  } catch (const std::exception& error) {
    failure_ = error.what();
    has_moved = true;
  }
  has_moved_ |= has_moved;
  return has_moved;
}

void MpiEndpoint::abandon(Transfer& transfer) noexcept {
  if (transfer.state != Transfer::State::pending) return;
  Peer& peer = peers_.find(transfer.peer)->second;
  const bool is_receive = transfer.handle != nullptr;
  is_receive ? peer.inbox.abandon(transfer) : peer.outbox.abandon(transfer);
  transfer.handle = nullptr;
}

void MpiEndpoint::announce_failure(Bytes cause) noexcept {
  static_assert(kLongestCause <= kShortBytes);
  const std::unique_lock lock = channel_.lock();
  try {
    if (!packets_.is_broken() && channel_.obstacle().empty()) packets_.say_farewell(cause);
  } catch (const std::exception&) {
    // The peers then wait for their timeout.
  }
}

Bytes MpiEndpoint::cause_of(int peer) const noexcept {
  const auto found = peers_.find(peer);
  return found == peers_.end() ? Bytes() : found->second.cause;
}

Received MpiEndpoint::received_from(int peer) const noexcept {
  const auto found = peers_.find(peer);
  return found == peers_.end() ? Received() : found->second.inbox.received();
}

std::optional<int> MpiEndpoint::take_lost_peer() noexcept {
  if (reported_ == gone_) return std::nullopt;
  return leaving_[reported_++].first;
}

bool MpiEndpoint::arm() {
  if (channel_.messages().is_simulated != 0) {
    may_block_ = true;
    return false;
  }
  const Clock::time_point now = Clock::now();
  if (std::exchange(has_moved_, false)) idle_since_ = now;
  itimerspec pause{};
  pause.it_value.tv_nsec = std::chrono::nanoseconds(pause_after(now - idle_since_)).count();
  if (pause.it_value.tv_nsec > 0) return ::timerfd_settime(timer_.get(), 0, &pause, nullptr) == 0;
  std::this_thread::yield();
  return false;
}

std::string MpiEndpoint::describe() const {
  std::string text = sentence("transport mpi: the program's own MPI", settings_.remark, '\n');
  for (const auto& [rank, peer] : peers_)
    text += sentence("  rank ", rank, ": pieces of up to ", peer.outbox.piece_bytes(), " bytes\n");
  return text;
}

MpiEndpoint::Peer& MpiEndpoint::peer_of(int rank) {
  const auto found = peers_.find(rank);
  if (found == peers_.end()) fail(Status::internal, "transport mpi: rank ", rank_, " is not connected to rank ", rank);
  return found->second;
}

Status MpiEndpoint::status_of_new_transfer(const Peer& peer) {
  if (failure_.empty()) failure_ = channel_.obstacle();
  if (!failure_.empty()) return Status::system;
  return peer.is_gone ? Status::peer : Status::ok;
}

/// An obstacle is no failure while nothing is pending: the ranks of a host may sum in shared memory without MPI.
bool MpiEndpoint::fail_transfers() {
  bool has_any = false;
  for (auto& [rank, peer] : peers_) has_any |= peer.fail_all(Status::system);
  if (has_any && failure_.empty()) failure_ = channel_.obstacle();
  return has_any;
}

bool MpiEndpoint::lose_peers_that_have_left() noexcept {
  if (gone_ == leaving_.size() || !leaving_[gone_].second.expired()) return false;
  Peer& peer = peers_.find(leaving_[gone_++].first)->second;
  peer.is_gone = true;
  peer.fail_all(Status::peer);
  return true;
}

}  // namespace

std::unique_ptr<Endpoint> open_endpoint(Channel& channel, const EndpointContext& context, EndpointSettings settings) {
  const std::unique_lock lock = channel.lock();
  return std::make_unique<MpiEndpoint>(channel, context, std::move(settings));
}

}  // namespace gossamer::mpi
