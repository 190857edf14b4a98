#pragma once

#include <memory>

#include "lib/plan/plan.hpp"

namespace gossamer::test {

/// A team on the test's own endpoint, without a bootstrap, a failure detector or a progress thread.
inline std::unique_ptr<Team> bare_team(const Topology& topology, int rank, std::unique_ptr<Endpoint> endpoint,
                                       double timeout_seconds = 20) {
  auto team = std::make_unique<Team>(Config::parse(""), rank, topology.size());
  team->topology = std::make_unique<Topology>(topology);
  team->dimensions = dimensions_of(topology, rank);
  team->endpoint = std::move(endpoint);
  team->engine = std::make_unique<Engine>(
      team->message_memory, *team->endpoint, nullptr,
      Engine::Options{.rank = rank, .timeout_seconds = timeout_seconds, .progress_thread = false});
  return team;
}

}  // namespace gossamer::test
