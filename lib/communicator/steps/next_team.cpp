#include "lib/communicator/steps/next_team.hpp"

#include "lib/team/team_builder.hpp"

namespace gossamer {

NextTeam::NextTeam(group::PeerThread& peer, const group::View& view, Config config, const Team& before,
                   std::uint64_t checksum)
    : peer_(peer),
      config_(std::move(config)),
      before_(before),
      view_(view),
      entry_{.checksum = checksum},
      members_(peer.bootstrap(view, entry_)) {
  if (!config_.trace.empty()) config_.trace += sentence(".view", view.number);
}

std::unique_ptr<Team> NextTeam::build() {
  const auto configuration = [this] { return config_; };
  return build_team(*members_, configuration, &before_);
}

/// With both policies the work is deferred only if no thread can start.
void NextTeam::start() {
  team_ = std::async(std::launch::async | std::launch::deferred, &NextTeam::build, this);
}

NextTeam::~NextTeam() {
  if (!team_.valid()) return;
  try {
    members_->alarm->raise("this process leaves the view");
    static_cast<void>(take()->failure());  // A team that knows of its failure waits for nobody when it ends.
  } catch (const std::exception&) {
    // The alarm has ended the building.
  }
}

std::unique_ptr<Team> NextTeam::take() {
  peer_.with([this](group::Peer&) { entry_.is_awaited = true; });
  return team_.valid() ? team_.get() : build();
}

}  // namespace gossamer
