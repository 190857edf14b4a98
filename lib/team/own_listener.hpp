#pragma once

#include "lib/config/config.hpp"
#include "lib/membership/group/node_listener.hpp"

/// Turns a configuration into the NodeListener of its process. The configuration must have its secret.
namespace gossamer {

/// Fills what the configuration decides.
group::Identity identity_for(const Config& config);
/// For on_failure=continue. The port is one of the transport's ports, unless UCX needs those. Throws `system`.
std::shared_ptr<group::NodeListener> open_listener_of_rank(const Config& config);

}  // namespace gossamer
