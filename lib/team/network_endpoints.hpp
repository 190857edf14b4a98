#pragma once

#include <map>
#include <memory>
#include <vector>

#include "transport/routed_endpoint.hpp"

namespace gossamer {

/// By which of a rank's networks it reaches each neighbour: indices of its endpoints.
using Routes = std::map<int, std::size_t>;

/// One endpoint for each network, for hosts that no single network joins, such as those with a cable to each neighbour.
class NetworkEndpoints final : public RoutedEndpoint {
 public:
  /// `endpoints`: at least one. Throws `system` if the system has no descriptor left.
  NetworkEndpoints(int rank, std::vector<std::unique_ptr<Endpoint>> endpoints, Routes routes);

  [[nodiscard]] std::vector<std::byte> address() const override;
  void connect(int peer, Bytes address, bool same_host) override;

 private:
  std::vector<std::unique_ptr<Endpoint>> endpoints_;
  Routes routes_;
};

}  // namespace gossamer
