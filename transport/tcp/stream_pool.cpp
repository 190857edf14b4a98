#include "transport/tcp/stream_pool.hpp"

#include <algorithm>
#include <utility>

#include "transport/tcp/settings.hpp"

namespace gossamer::tcp {
namespace {

bool is_hung_up(const std::unique_ptr<Stream>& stream) noexcept {
  pollfd state{stream->fd(), POLLRDHUP, 0};
  return ::poll(&state, 1, 0) > 0;
}

}  // namespace

class StreamPool::Lease final : public StreamSource {
 public:
  explicit Lease(std::shared_ptr<StreamPool> pool) : pool_(std::move(pool)) {
    const std::lock_guard lock(pool_->mutex_);
    self_ = {pool_->self_, ++pool_->sessions_};
    pool_->supplies_.insert(&supply_);
  }
  ~Lease() override {
    const std::lock_guard lock(pool_->mutex_);
    pool_->supplies_.erase(&supply_);
  }
  Lease(Lease&&) = delete;

  [[nodiscard]] std::vector<std::byte> address() const override {
    const Bytes bytes = bytes_in(self_);
    return {bytes.begin(), bytes.end()};
  }
  [[nodiscard]] std::uint16_t port() const noexcept override { return pool_->port_; }
  [[nodiscard]] bool is_connecting() const noexcept override { return false; }
  [[nodiscard]] std::vector<pollfd> waits_for() const override { return {{supply_.fd(), POLLIN, 0}}; }

  void connect(int peer, Bytes address, bool /*same_host*/) override {
    ByteReader reader(address);
    peers_[peer] = {reader.get<Address>()};
    reader.expect_end();
    const std::lock_guard lock(pool_->mutex_);
    if (Streams* const streams = streams_of(peer); streams != nullptr && std::erase_if(streams->idle, is_hung_up) > 0) {
      pool_->demand_.raise();
    }
  }

  bool connect_again(int peer, const Fd& /*socket*/) override {
    const std::size_t wanted = ++peers_.at(peer).wanted;
    const std::lock_guard lock(pool_->mutex_);
    if (Streams* const streams = streams_of(peer); streams != nullptr && wanted > streams->wanted) {
      streams->wanted = wanted;
      pool_->demand_.raise();
    }
    return false;
  }

  std::vector<Arrival> step() override {
    supply_.clear();
    std::vector<Arrival> arrivals;
    const std::lock_guard lock(pool_->mutex_);
    for (auto& [rank, peer] : peers_) {
      Streams* const streams = streams_of(rank);
      if (streams == nullptr) continue;
      for (std::unique_ptr<Stream>& stream : std::exchange(streams->idle, {})) {
        stream->resume({.own = self_.session, .other = peer.address.session});
        streams->lent.insert(stream.get());
        arrivals.push_back({rank, std::move(stream), !std::exchange(peer.is_answered, true)});
      }
      if (!streams->no_route.empty() && !std::exchange(peer.is_answered, true)) {
        arrivals.push_back({rank, nullptr, true, streams->no_route});
      }
    }
    return arrivals;
  }

  void note_stall(int peer, Clock::duration stall) override {
    const std::lock_guard lock(pool_->mutex_);
    pool_->stalls_[peers_.at(peer).address.process] = stall;
    pool_->demand_.raise();
  }

  void give_back(int peer, std::unique_ptr<Stream> stream) noexcept override {
    const std::lock_guard lock(pool_->mutex_);
    Streams* const streams = streams_of(peer);
    if (streams == nullptr || streams->lent.erase(stream.get()) == 0) return reset_at_close(stream->socket());
    if (stream->has_ended()) return pool_->demand_.raise();
    try {
      stream->suspend();
      streams->idle.push_back(std::move(stream));
    } catch (const std::bad_alloc&) {
      pool_->demand_.raise();
    }
  }

 private:
  struct Address {
    Process process;
    std::uint64_t session;
  };
  struct Peer {
    Address address{};
    std::size_t wanted = 1;
    bool is_answered = false;  // There has been an arrival.
  };

  /// The caller holds the pool's mutex.
  Streams* streams_of(int peer) noexcept {
    const auto found = pool_->streams_.find(peers_.find(peer)->second.address.process);
    return found == pool_->streams_.end() ? nullptr : &found->second;
  }

  std::shared_ptr<StreamPool> pool_;
  Address self_{};
  Event supply_;
  std::map<int, Peer> peers_;
};

std::unique_ptr<StreamSource> StreamPool::lease() {
  return std::make_unique<Lease>(shared_from_this());
}

std::size_t StreamPool::lacking(Process other) {
  const std::lock_guard lock(mutex_);
  Streams& streams = streams_[other];
  std::erase_if(streams.idle, is_hung_up);
  return streams.wanted - std::min(streams.wanted, streams.count());
}

void StreamPool::add(Process other, FrameStream connection) {
  keep_alive(connection.socket());
  const std::lock_guard lock(mutex_);
  Streams& streams = streams_[other];
  std::erase_if(streams.idle, is_hung_up);
  if (streams.count() >= 2 * kMostConnections)
    return;  // Both sides may dial, and no side dials more than half of this.
  streams.idle.push_back(Stream::after_handshake(std::move(connection)));
  streams.no_route.clear();
  for (const Event* const supply : supplies_) supply->raise();
}

void StreamPool::note_no_route(Process other, std::string report) {
  const std::lock_guard lock(mutex_);
  if (Streams& streams = streams_[other]; streams.count() == 0) streams.no_route = std::move(report);
  for (const Event* const supply : supplies_) supply->raise();
}

std::map<StreamPool::Process, Clock::duration> StreamPool::take_stalls() {
  const std::lock_guard lock(mutex_);
  return std::exchange(stalls_, {});
}

void StreamPool::drop(Process other) {
  const std::lock_guard lock(mutex_);
  stalls_.erase(other);
  for (const std::unique_ptr<Stream>& stream : streams_[other].idle) reset_at_close(stream->socket());
  streams_.erase(other);
}

}  // namespace gossamer::tcp
