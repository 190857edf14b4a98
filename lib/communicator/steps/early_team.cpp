#include "lib/communicator/steps/early_team.hpp"

#include "lib/device/cuda_driver.hpp"

namespace gossamer {

bool EarlyTeam::is_worthwhile(group::PeerThread& peer, const Team& before) {
  const bool are_all_far = peer.look([](group::Peer& own) {
    const auto is_far = [&](group::Name member) { return own.lines().to(member).is_far(); };
    return !own.known_members().empty() && std::ranges::all_of(own.known_members(), is_far);
  });
  return are_all_far && before.has_only_tcp && !CudaDriver::is_loaded();
}

EarlyTeam::EarlyTeam(group::PeerThread& peer, const Config& config, const Team& before, std::uint64_t checksum,
                     Foresee foresee)
    : peer_(peer) {
  const auto start = [&peer, &config, &before, checksum](const group::View& view) {
    std::unique_ptr<NextTeam> team;
    // An error comes again when the view is entered.
    if (!error_of([&] { team = std::make_unique<NextTeam>(peer, view, config, before, checksum); })) team->start();
    return team;
  };
  peer.watch([this, start, foresee = std::move(foresee)](group::Peer& own) {
    const std::optional<group::View> view = foresee(own);
    // The port's thread holds a mutex that `start` needs.
    if (view) started_ = std::async(std::launch::async | std::launch::deferred, start, *view);
    return view.has_value();
  });
}

std::unique_ptr<NextTeam> EarlyTeam::take(const group::View& view) {
  peer_.watch(nullptr);
  if (started_.valid()) team_ = started_.get();
  if (team_ && team_->view().number > view.number) fail(Status::peer, "the members are changing");
  return team_ && team_->view().has_team_of(view) ? std::move(team_) : nullptr;
}

}  // namespace gossamer
