#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "transport/tcp/settings.hpp"
#include "transport/tcp/stream_source.hpp"

namespace gossamer::tcp {

/// An endpoint over TCP connections, several to a peer that is far away. It has no thread: bytes move while it is
/// called, and into and out of the system's buffers otherwise.
///
/// Destroying an endpoint takes half a second at most, whatever the peers do.
class TcpEndpoint final : public Endpoint {
 public:
  TcpEndpoint(const Options& options, const EndpointContext& context);
  ~TcpEndpoint() override;
  TcpEndpoint(TcpEndpoint&&) = delete;

  [[nodiscard]] std::vector<std::byte> address() const override { return source_->address(); }
  void connect(int peer, Bytes address, bool same_host) override;
  void send(int peer, std::uint64_t tag, Bytes data, Transfer& transfer) override;
  void send_with_tail(int peer, std::uint64_t tag, MutableBytes message, Bytes tail, Transfer& transfer) override;
  void receive(int peer, std::uint64_t tag, MutableBytes buffer, Transfer& transfer) override;
  bool progress() override;
  void abandon(Transfer& transfer) noexcept override;
  void halt() noexcept override;
  [[nodiscard]] std::optional<int> take_lost_peer() noexcept override;
  [[nodiscard]] Received received_from(int peer) const noexcept override;
  [[nodiscard]] int event_fd() const noexcept override { return events_.get(); }
  bool arm() override;
  [[nodiscard]] std::string describe() const override;

 private:
  struct Peer {
    explicit Peer(int its_rank) : rank(its_rank), in(its_rank), out(its_rank) {}
    [[nodiscard]] bool has_left() const noexcept;

    int rank;
    bool connected = false;  ///< connect() has been called
    bool same_host = false;
    bool broken = false;  ///< progress() has to fail its transfers
    bool failed = false;
    bool is_lost = false;       ///< A stream has broken, and take_lost_peer() has yet to say so.
    bool awaits_flush = false;  ///< The peer is in to_flush_.
    bool is_active = false;     ///< The peer is in active_.
    std::string no_route;
    Inbox in;
    Outbox out;
    std::vector<std::unique_ptr<Stream>> streams;
    std::size_t turn = 0;  ///< the stream that writes next
    /// These three numbers count connections. They are 0 unless this rank has dialled the first connection.
    std::size_t dialled = 0;
    std::size_t unawaited = 0;  ///< These were refused, or need not come.
    std::size_t most_dialled = 0;
    std::uint64_t posted_bytes = 0;  ///< of all sends and receives, but for earlier harmless Bursts
  };

  Peer& peer_at(int rank);
  Peer& connected_peer(int rank);
  bool meet();
  void add_stream(StreamSource::Arrival arrival);
  void post_send(int peer, std::uint64_t tag, Bytes data, Bytes tail, Transfer& transfer);
  void dial_for(Peer& peer, std::size_t bytes);
  static void begin_burst(Peer& peer, std::size_t bytes) noexcept;
  void activate(Peer& peer);
  Peer* only_sender() noexcept;
  bool serve_events();
  bool serve(Peer& peer, Stream& stream, std::uint32_t events);
  bool read(Peer& peer, Stream& stream);
  void count_tls_time(Stream& stream) noexcept;
  bool end(Peer& peer, Stream& stream);
  void refuse(Peer& peer, const std::exception& error);
  void check_stalls();
  bool flush(Peer& peer);
  bool flush_waiting();
  void watch(Peer& peer);
  void watch(int fd, std::uint32_t events, std::uint64_t key);
  void close(Stream& stream) noexcept;
  void fail_broken() noexcept;
  void give_back_streams() noexcept;
  [[nodiscard]] bool has_unsent() const noexcept;

  int rank_;
  Settings settings_;
  std::shared_ptr<std::atomic<double>> tls_seconds_;  ///< may be null
  Seconds longest_stall_;                             ///< The source hears of longer stalls.
  /// A longer stall loses the peer. Empty if the calls' timeout comes as soon.
  std::optional<Seconds> fatal_stall_;
  Clock::time_point next_stall_check_{};
  bool has_named_stall_ = false;
  Fd events_;
  std::unique_ptr<StreamSource> source_;
  std::vector<std::unique_ptr<Peer>> peers_;  ///< by rank; null until either side connects
  std::vector<Peer*> to_flush_;               ///< Sends to these peers wait for progress().
  std::vector<Peer*> active_;                 ///< All peers with pending transfers are here.
  unsigned direct_reads_ = 0;                 ///< progress() may leave epoll out so many more times.
  std::size_t connected_ = 0;
  bool any_broken_ = false;
  bool any_lost_ = false;
  bool halted_ = false;
  std::string last_description_;          ///< before halt()
  mutable std::mutex description_mutex_;  ///< for describe(), which any thread may call
};

}  // namespace gossamer::tcp
