#include "base/blob.hpp"
#include "transport/routed_endpoint.hpp"
#include "transport/site.hpp"

namespace gossamer {
namespace {

constexpr std::uint64_t kMagic = 0x6F747561'73736F67;  // "gossauto"

std::unique_ptr<Endpoint> open_by_name(const std::string& name, const EndpointContext& context) {
  const TransportEntry& entry = find_transport(name);
  return entry.open(Options("transport " + name, {}, entry.keys), context);
}

/// Reaches a peer by UCX if the two share memory, or if any rank has a reason for UCX; else by tcp. Peers that have
/// RDMA never come here: see with_rdma(). A process without UCX reaches all peers by tcp.
class AutoEndpoint final : public RoutedEndpoint {
 public:
  explicit AutoEndpoint(const EndpointContext& context);

  [[nodiscard]] std::vector<std::byte> address() const override;
  void connect(int peer, Bytes address, bool same_host) override;
  [[nodiscard]] std::string describe() const override;

 private:
  /// Stands before the addresses of UCX and of tcp.
  struct Head {
    std::uint64_t magic = 0;
    std::uint64_t ucx_bytes = 0;
  };

  std::string rdma_port_;          // for describe(); empty: none
  std::string reason_for_ucx_;     // empty: none
  bool by_memory_;                 // to peers on this host
  std::unique_ptr<Endpoint> ucx_;  // null if no peer can need it
  std::unique_ptr<Endpoint> tcp_;  // the same
};

AutoEndpoint::AutoEndpoint(const EndpointContext& context)
    : RoutedEndpoint(context.rank),
      rdma_port_(context.rdma.ports.empty() ? "" : context.rdma.ports.front()),
      reason_for_ucx_(Site::read(context.interface).reason_for_ucx),
      by_memory_(context.any_same_host && context.shares_memory && !context.survives && lack_of_ucx().empty()) {
  if (reason_for_ucx_.empty() && context.any_wants_ucx) reason_for_ucx_ = "another rank";
  if (!rdma_port_.empty() && !context.any_same_host && !context.any_other_host) return;
  if (!reason_for_ucx_.empty()) {
    if (!lack_of_ucx().empty()) {
      fail(Status::unsupported,
           "transport auto: another rank asks for UCX, by UCX_TLS or by several devices, but on rank ", context.rank,
           " ", lack_of_ucx(), ". transport=tcp works without UCX");
    }
    ucx_ = open_by_name("ucx", context);
    return;
  }
  if (by_memory_) {
    EndpointContext within_host = context;
    within_host.any_other_host = false;
    ucx_ = open_by_name("ucx", within_host);
  }
  if (context.any_other_host || (context.any_same_host && !by_memory_)) tcp_ = open_by_name("tcp", context);
}

std::vector<std::byte> AutoEndpoint::address() const {
  const Blob ucx = ucx_ ? ucx_->address() : Blob();
  Blob bytes = blob_with(Head{kMagic, ucx.size()}, ucx);
  if (tcp_) append_bytes(bytes, tcp_->address());
  return bytes;
}

void AutoEndpoint::connect(int peer, Bytes address, bool same_host) {
  ByteReader reader(address);
  const Head head = address.size() >= sizeof(Head) ? reader.get<Head>() : Head();
  if (head.magic != kMagic) {
    fail(Status::argument, "transport auto: rank ", peer, " sent ", address.size(),
         " bytes that are no address of it; all ranks must use the same transport");
  }
  const Bytes ucx = reader.take(head.ucx_bytes);
  const bool by_ucx = (same_host && by_memory_) || !reason_for_ucx_.empty();
  Endpoint* const endpoint = by_ucx ? ucx_.get() : tcp_.get();
  if (endpoint == nullptr) fail(Status::internal, "transport auto was not told of the host of rank ", peer);
  endpoint->connect(peer, by_ucx ? ucx : reader.take(reader.remaining()), same_host);
  route(peer, *endpoint);
}

std::string AutoEndpoint::describe() const {
  const std::string reason = rdma_port_.empty() ? reason_for_ucx_ : "RDMA port " + rdma_port_;
  std::string choice = reason.empty() ? "ucx for shared memory, else tcp" : "ucx, for " + reason;
  if (!lack_of_ucx().empty()) choice = "tcp, without UCX";
  return sentence("transport auto: ", choice, '\n', RoutedEndpoint::describe());
}

std::unique_ptr<Endpoint> open(const Options& /*options*/, const EndpointContext& context) {
  return std::make_unique<AutoEndpoint>(context);
}

}  // namespace

TransportEntry auto_transport_entry() noexcept {
  return {"auto", "ucx for shared memory and RDMA, tcp for other networks", {}, open, false};
}

}  // namespace gossamer
