#pragma once

#include <functional>

#include "lib/membership/control_network.hpp"

namespace gossamer {

struct ControlSetup {
  int rank;
  std::span<const int> neighbours;
  std::span<const int> spares;
  std::span<const std::vector<std::byte>> addresses;  ///< The index is the rank, as in `same_host`.
  std::span<const char> same_host;
  double timeout_seconds;
  std::function<void()> work;  ///< It is called on each turn, and may throw.
  int descriptor;              ///< A turn begins when this descriptor is readable.

  /// "rank 3 (host node4)"
  [[nodiscard]] std::string name_of(int other) const;
};

/// Hands each connection to `take` at once. It blocks and throws as FailureDetector::connect() says.
void make_control_connections(ControlNetwork& network, const ControlSetup& setup,
                              const std::function<void(ControlNetwork::Outcome, bool is_spare)>& take);

}  // namespace gossamer
