#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/deadline.hpp"
#include "base/function_ref.hpp"
#include "transport/ucx/cache_guard.hpp"
#include "transport/ucx/library.hpp"
#include "transport/ucx/link_check.hpp"
#include "transport/ucx/operation.hpp"
#include "transport/ucx/settings.hpp"

namespace gossamer::ucx {

/// An endpoint over UCX's tag API, with a context and a worker of its own, so that communicators of one process share
/// nothing.
///
/// Destroying an endpoint takes a second at most, whatever the peers do.
class UcxEndpoint final : public Endpoint {
 public:
  UcxEndpoint(const EndpointContext& context, FunctionRef<Settings()> settings_of);
  ~UcxEndpoint() override;
  UcxEndpoint(UcxEndpoint&&) = delete;

  [[nodiscard]] std::vector<std::byte> address() const override;
  void connect(int peer, Bytes address, bool same_host) override;
  void send(int peer, std::uint64_t tag, Bytes data, Transfer& transfer) override;
  void receive(int peer, std::uint64_t tag, MutableBytes buffer, Transfer& transfer) override;
  bool progress() override;
  void abandon(Transfer& transfer) noexcept override;
  void halt() noexcept override;
  [[nodiscard]] bool reads_peers_memory() const noexcept override { return reads_peers_memory_; }
  std::optional<int> take_lost_peer() noexcept override;
  [[nodiscard]] OwnLink link() const noexcept override { return link_check_.link(); }
  void forget(int peer) noexcept override { link_check_.forget(peer); }
  [[nodiscard]] int event_fd() const noexcept override { return event_fd_; }
  bool arm() override;
  [[nodiscard]] std::string describe() const override;

 private:
  struct Peer {
    UcxEndpoint* owner = nullptr;
    ucp_ep_h ep = nullptr;
    void* set_up = nullptr;  ///< for RDMA: a request that ends when the two ends have connected
    bool same_host = false;
    bool watched = false;  ///< UCX tells when the peer fails
    bool failed = false;
    bool loss_taken = false;          ///< by take_lost_peer()
    bool failure_unreported = false;  ///< progress() has yet to fail the transfers with this peer
  };

  static void send_done(void* request, ucs_status_t status, void* operation) noexcept;
  static void receive_done(void* request, ucs_status_t status, const ucp_tag_recv_info_t* info,
                           void* operation) noexcept;
  static void peer_failed(void* peer, ucp_ep_h ep, ucs_status_t status) noexcept;

  void open_worker();
  void release() noexcept;
  [[nodiscard]] std::string routes() const;
  [[noreturn]] void refuse_route(int peer, bool same_host, ucs_status_t status) const;
  Peer& peer_at(int peer);
  Operation& begin(int peer, bool is_send, Transfer& transfer);
  void finish_at_once(Operation& operation, Status status, std::size_t bytes) noexcept;
  bool deliver_completed() noexcept;
  void fail_pending() noexcept;
  void check_link() noexcept;
  void cancel_receives() noexcept;
  [[nodiscard]] bool has_operations(const Peer& peer) const noexcept;
  [[nodiscard]] static bool is_stuck(const Peer& peer) noexcept;
  [[nodiscard]] bool any_stuck() const noexcept;
  void close_connections(const Deadline& deadline) noexcept;
  void discard_unexpected(const Deadline& deadline) noexcept;
  void end_copies(const Deadline& deadline) noexcept;
  void drop_connections(const Deadline& deadline) noexcept;
  void await_and_free(void* request, const Deadline& deadline) noexcept;

  int rank_;
  Settings settings_{};
  bool reads_peers_memory_ = false;
  ucp_context_h context_ = nullptr;
  ucp_worker_h worker_ = nullptr;
  int event_fd_ = -1;
  std::vector<std::unique_ptr<Peer>> peers_;  ///< by rank; null when not connected
  OperationPool operations_;
  LinkCheck link_check_;
  std::optional<CacheGuard> cache_guard_;  ///< empty unless UCX may register buffers
  bool any_failure_unreported_ = false;
  bool was_busy_ = false;                 ///< UCX has refused the last arm(), and nothing has moved since
  bool is_check_due_ = false;             ///< a peer has failed since check_link()
  bool any_loss_ = false;                 ///< that take_lost_peer() may not have returned yet
  mutable std::mutex description_mutex_;  ///< for describe(), which any thread may call, and halt()
  std::string last_routes_;               ///< those before halt()
};

}  // namespace gossamer::ucx
