#pragma once

#include <future>

#include "lib/membership/group/peer_thread.hpp"
#include "lib/team/team.hpp"

namespace gossamer {

/// Builds the team of a view or of a forecast. A member may do that in the background, while the program computes or
/// the members vote. The functions are for one thread at a time.
class NextTeam {
 public:
  /// The team `before` ends once all members build. The members compare their `checksum` on the way. `peer` and
  /// `before` must stay until the team is taken or this object is destroyed. Throws like Peer::alarm_for().
  NextTeam(group::PeerThread& peer, const group::View& view, Config config, const Team& before, std::uint64_t checksum);
  /// Gives up a team that has not been taken.
  ~NextTeam();
  NextTeam(NextTeam&&) = delete;

  [[nodiscard]] const group::View& view() const noexcept { return view_; }
  /// Begins to build the team in the background.
  void start();
  /// Builds the team or waits for it, and throws like build_team(). Only from now on the other members can be late.
  [[nodiscard]] std::unique_ptr<Team> take();

  /// These two functions are for use after take().
  [[nodiscard]] bool checksums_differ() const noexcept { return entry_.checksums_differ; }
  [[nodiscard]] Bootstrap& members() const noexcept { return *members_; }

 private:
  std::unique_ptr<Team> build();

  group::PeerThread& peer_;
  Config config_;
  const Team& before_;
  group::View view_;
  group::ViewEntry entry_;
  std::unique_ptr<Bootstrap> members_;
  std::future<std::unique_ptr<Team>> team_;
};

}  // namespace gossamer
