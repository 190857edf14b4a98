#pragma once

#include "lib/config/config.hpp"
#include "lib/membership/group/port.hpp"

/// Turns a configuration into the Port of its process. The configuration must have its secret.
namespace gossamer {

/// Fills what the configuration decides.
group::Identity identity_for(const Config& config);
/// For on_failure=continue. The port is one of the transport's ports, unless UCX needs those. Throws `system`.
std::shared_ptr<group::Port> open_port_of_rank(const Config& config);

}  // namespace gossamer
