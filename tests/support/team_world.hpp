#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "tests/support/processes.hpp"
#include "tests/support/world.hpp"

/// Communicators of the processes of run_processes().
namespace gossamer::test {

/// Gives goss_comm_create() the all-gather of the team.
struct Member {
  ForkedRanks& team;
  int rank;

  static int gather(void* context, const void* mine, void* all, std::size_t bytes) {
    const Member& self = *static_cast<const Member*>(context);
    const auto* begin = static_cast<const std::byte*>(mine);
    auto* out = static_cast<std::byte*>(all);
    for (const std::vector<std::byte>& blob : self.team.allgather(self.rank, {begin, bytes})) {
      out = std::copy(blob.begin(), blob.end(), out);
    }
    return 0;
  }
};

inline CommHandle meet(ForkedRanks& team, int rank, const std::string& config) {
  Member member{team, rank};
  const goss_bootstrap bootstrap{rank, team.size, Member::gather, &member};
  goss_comm* comm = nullptr;
  ok(goss_comm_create(&bootstrap, config.c_str(), &comm), "goss_comm_create");
  return CommHandle(comm);
}

}  // namespace gossamer::test
