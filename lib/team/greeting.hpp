#pragma once

#include <span>

#include "base/long_wait.hpp"
#include "lib/team/connections.hpp"

namespace gossamer {

/// Exchanges an empty message with each neighbour: a network that swallows packets shows now, not in the first call.
/// Blocking. Throws `timeout` or `system`, naming a neighbour from which nothing came, or the failure of which the
/// control connections tell.
void greet(const Connections& connections, std::span<const int> neighbours, double timeout_seconds, LongWait wait);

}  // namespace gossamer
