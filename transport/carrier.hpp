#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>

#include "base/deadline.hpp"
#include "transport/transport.hpp"

namespace gossamer {

/// A network that the caller brings, such as the caller's MPI. The ranks reach each other by their numbers. So the
/// ranks exchange no addresses, open no sockets and have no control connections.
class Carrier {
 public:
  virtual ~Carrier() = default;

  /// The name of the transport, such as "mpi".
  [[nodiscard]] virtual std::string_view name() const noexcept = 0;
  /// All ranks open their endpoints in the same order. A message only reaches the endpoint with the sender's place in
  /// that order. Endpoint::connect() gets an empty address. The carrier must outlive its endpoints.
  virtual std::unique_ptr<Endpoint> open(const EndpointContext& context) = 0;
  /// The longest round trip between hosts, which is the same on all ranks. Zero stands for a cluster's network.
  [[nodiscard]] virtual Clock::duration round_trip() const noexcept { return {}; }
  /// The number of this rank's host, if the hosts are simulated.
  [[nodiscard]] virtual std::optional<std::uint64_t> simulated_host() const noexcept { return std::nullopt; }
};

}  // namespace gossamer
