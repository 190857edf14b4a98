#pragma once

#include "lib/communicator/steps/next_team.hpp"

namespace gossamer {

/// Starts a NextTeam in the background as soon as its members can be foreseen, whatever the program's thread does. So
/// the team's round trips pass during the vote or the computation. The object lasts for one step at most.
class EarlyTeam {
 public:
  /// Returns the view or the forecast for which a team is needed, once that is known. It runs on the port's thread.
  using Foresee = std::function<std::optional<group::View>(group::Peer&)>;

  /// Only long round trips are worth a thread. That thread should not open UCX, which must not meet the program's exit.
  /// CUDA's current device belongs to the program's thread.
  [[nodiscard]] static bool is_worthwhile(group::PeerThread& peer, const Team& before);

  /// NextTeam describes the first four arguments. The references must outlive this object.
  EarlyTeam(group::PeerThread& peer, const Config& config, const Team& before, std::uint64_t checksum, Foresee foresee);
  ~EarlyTeam() { peer_.watch(nullptr); }
  EarlyTeam(EarlyTeam&&) = delete;

  /// Returns the team that has been started for the members of this view, or null. Throws `peer` if the team is for a
  /// later view, since this view is then ending.
  [[nodiscard]] std::unique_ptr<NextTeam> take(const group::View& view);

 private:
  group::PeerThread& peer_;
  std::future<std::unique_ptr<NextTeam>> started_;  // The port's thread writes this field until the watch ends.
  std::unique_ptr<NextTeam> team_;
};

}  // namespace gossamer
