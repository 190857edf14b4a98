#include <algorithm>

#include "base/blob.hpp"
#include "transport/rdma.hpp"
#include "transport/routed_endpoint.hpp"

namespace gossamer {
namespace {

class WithRdma final : public RoutedEndpoint {
 public:
  WithRdma(const EndpointContext& context, std::unique_ptr<Endpoint> rest)
      : RoutedEndpoint(context.rank),
        rdma_peers_(context.rdma.peers),
        rest_(std::move(rest)),
        rdma_(rdma_peers_.empty() ? nullptr : open_rdma(context)) {}

  /// The length of the address for RDMA, that address, and then the other endpoint's address.
  [[nodiscard]] std::vector<std::byte> address() const override {
    const Blob rdma = rdma_ ? rdma_->address() : Blob();
    Blob bytes = blob_with(std::uint64_t{rdma.size()}, rdma);
    if (rest_) append_bytes(bytes, rest_->address());
    return bytes;
  }

  void connect(int peer, Bytes address, bool same_host) override {
    ByteReader reader(address);
    const Bytes rdma = reader.take(reader.get<std::uint64_t>());
    const bool by_rdma = std::ranges::binary_search(rdma_peers_, peer);
    Endpoint* const endpoint = by_rdma ? rdma_.get() : rest_.get();
    if (endpoint == nullptr) fail(Status::internal, "rank ", rank(), " has no endpoint for rank ", peer);
    endpoint->connect(peer, by_rdma ? rdma : reader.take(reader.remaining()), same_host);
    route(peer, *endpoint);
  }

  [[nodiscard]] std::string describe() const override {
    return (rest_ ? rest_->describe() : "") + (rdma_ ? rdma_->describe() : "");
  }

 private:
  std::vector<int> rdma_peers_;
  std::unique_ptr<Endpoint> rest_;
  std::unique_ptr<Endpoint> rdma_;
};

}  // namespace

std::unique_ptr<Endpoint> with_rdma(const EndpointContext& context, std::unique_ptr<Endpoint> rest) {
  return std::make_unique<WithRdma>(context, std::move(rest));
}

}  // namespace gossamer
