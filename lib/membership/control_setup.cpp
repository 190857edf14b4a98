#include "lib/membership/control_setup.hpp"

#include <algorithm>

#include <set>

#include "base/error.hpp"

namespace gossamer {

std::string ControlSetup::name_of(int other) const {
  return sentence("rank ", other, " (host ", Contact::from_blob(addresses[static_cast<std::size_t>(other)]).host, ")");
}

void make_control_connections(ControlNetwork& network, const ControlSetup& setup,
                              const std::function<void(ControlNetwork::Outcome, bool is_spare)>& take) {
  constexpr double kTurnSeconds = 0.05;
  constexpr double kOthersSeconds = 1;  // Neighbours that connect so soon after a failure are still told of it.
  constexpr double kSparesSeconds = 4;  // This is enough to send a lost first packet twice more.
  const Deadline deadline = Deadline::in(setup.timeout_seconds);
  const auto is_near = [&](int rank) { return setup.same_host[static_cast<std::size_t>(rank)] != 0; };
  std::set<int> missing(setup.neighbours.begin(), setup.neighbours.end());
  missing.insert(setup.spares.begin(), setup.spares.end());
  for (const int rank : missing) {
    network.connect(rank, setup.addresses[static_cast<std::size_t>(rank)], is_near(rank), setup.timeout_seconds);
  }
  const auto cure = [&](int rank) {
    if (is_near(rank)) return std::string();
    return sentence("; nor has rank ", rank, " connected to ", Contact::from_blob(network.address()).addresses_text(),
                    ". ", kCureForNoRoute);
  };
  const auto is_spare = [&](int rank) { return std::ranges::find(setup.spares, rank) != setup.spares.end(); };
  std::string no_route;           // This is the error of the first neighbour that could not be reached.
  std::optional<Deadline> grace;  // It begins with that error, or when only spares are missing.
  while (!missing.empty()) {
    for (ControlNetwork::Outcome& outcome : network.step()) {
      missing.erase(outcome.rank);
      if (const bool spare = is_spare(outcome.rank); outcome.connection) {
        take(std::move(outcome), spare);
      } else if (no_route.empty() && !spare) {
        no_route = sentence("no route from rank ", setup.rank, " to ", setup.name_of(outcome.rank), ": ",
                            outcome.no_route, cure(outcome.rank));
        grace = Deadline::in(kOthersSeconds);
      }
    }
    setup.work();
    const auto neighbour = std::ranges::find_if_not(missing, is_spare);
    const bool lacks_neighbour = neighbour != missing.end();
    if (!lacks_neighbour && !grace) grace = Deadline::in(std::min(kSparesSeconds, deadline.remaining_seconds()));
    if (missing.empty() || (grace && grace->expired())) break;
    if (lacks_neighbour && deadline.expired()) {
      const std::string report = network.report(*neighbour);
      fail(Status::timeout, setup.name_of(*neighbour), " did not answer rank ", setup.rank, "'s lifeline within ",
           setup.timeout_seconds, " s", report.empty() ? "" : ": " + report + cure(*neighbour));
    }
    std::vector<pollfd> ready = network.waits_for();
    ready.push_back({setup.descriptor, POLLIN, 0});
    wait_for(ready, std::min(deadline.remaining_seconds(), kTurnSeconds));
  }
  if (!no_route.empty()) fail(Status::system, no_route);
}

}  // namespace gossamer
