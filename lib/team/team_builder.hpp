#pragma once

#include <memory>

#include "base/function_ref.hpp"
#include "lib/bootstrap/bootstrap.hpp"
#include "lib/team/team.hpp"

namespace gossamer {

/// Connects the ranks of the bootstrap. Collective and blocking. If a step fails on one rank, all ranks throw, and the
/// message names that rank. That includes the errors of `configuration`, which may parse a text. `before` is the team
/// that this process has had until now, or null. It spares the process from finding out again where it runs, how fast
/// its links are, and what the codecs cost. That team fails as soon as all ranks have called this function.
std::unique_ptr<Team> build_team(Bootstrap& bootstrap, FunctionRef<Config()> configuration,
                                 const Team* before = nullptr);

/// Makes only the first exchange of build_team(), and throws like that function if the configurations differ. So ranks
/// whose next exchanges depend on their configuration get a clear error.
void expect_same_configuration(Bootstrap& bootstrap, FunctionRef<Config()> configuration);

}  // namespace gossamer
