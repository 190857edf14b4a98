#pragma once

#include <span>
#include <string_view>

#include "lib/team/team_call.hpp"

namespace gossamer {

/// Collective. Connects this rank to those of the `wanted` ranks that it does not reach yet. Each of them must want
/// this rank, too. If some rank cannot connect, all ranks throw an error that begins with `need`, and the team goes on
/// as before. `call` must be one that all ranks make in the same order.
void connect_further(TeamCall& call, std::span<const int> wanted, std::string_view need);

/// Collective, unless the team has the connections of goss_mix already.
void connect_to_mix(const Team& team);

}  // namespace gossamer
