#include "lib/membership/control_setup.hpp"

#include <algorithm>

#include "base/error.hpp"

namespace gossamer {

void make_control_connections(Acceptor& acceptor, const ControlSetup& setup,
                              const std::function<void(int rank, FrameStream stream, bool is_spare)>& take) {
  constexpr double kTurnSeconds = 0.05;
  constexpr double kOthersSeconds = 1;  // Neighbours that connect so soon after a failure are still told of it.
  constexpr double kSparesSeconds = 4;  // This is enough to send a lost first packet twice more.
  const Deadline deadline = Deadline::in(setup.timeout_seconds);
  RankHandshakes handshakes(acceptor, setup.self.token, setup.secret, setup.timeout_seconds);
  const auto is_near = [&](int rank) { return setup.same_host[static_cast<std::size_t>(rank)] != 0; };
  std::set<int> missing;
  for (const auto& [rank, contact] : setup.contacts) {
    missing.insert(rank);
    if (rank > setup.rank && is_near(rank)) continue;
    using Turn = RankHandshakes::Turn;
    const Turn turn = is_near(rank) ? Turn::only : rank > setup.rank ? Turn::second : Turn::first;
    handshakes.connect(rank, contact.candidates(is_near(rank)), {contact.token, setup.rank, 0}, setup.self.token, turn);
  }
  const auto cure = [&](int rank) {
    if (is_near(rank)) return std::string();
    return sentence("; nor has rank ", rank, " connected to ", setup.self.addresses_text(), ". ", kCureForNoRoute);
  };
  const auto is_spare = [&](int rank) { return std::ranges::find(setup.spares, rank) != setup.spares.end(); };
  const auto name_of = [&](int rank) { return sentence("rank ", rank, " (host ", setup.contacts.at(rank).host, ")"); };
  const auto admit = [&](int rank, std::uint32_t index) {
    const bool is_due = index == 0 && missing.contains(rank);
    return is_due ? std::optional(setup.contacts.at(rank).token) : std::nullopt;
  };
  std::string no_route;           // This is the error of the first neighbour that could not be reached.
  std::optional<Deadline> grace;  // It begins with that error, or when only spares are missing.
  while (!missing.empty()) {
    for (RankHandshakes::Outcome& outcome : handshakes.step(admit)) {
      missing.erase(outcome.rank);
      if (outcome.no_route.empty()) {
        take(outcome.rank, std::move(outcome.stream), is_spare(outcome.rank));
      } else if (no_route.empty() && !is_spare(outcome.rank)) {
        no_route = sentence("no route from rank ", setup.rank, " to ", name_of(outcome.rank), ": ", outcome.no_route,
                            cure(outcome.rank));
        grace = Deadline::in(kOthersSeconds);
      }
    }
    setup.work();
    const auto neighbour = std::ranges::find_if_not(missing, is_spare);
    const bool lacks_neighbour = neighbour != missing.end();
    if (!lacks_neighbour && !grace) grace = Deadline::in(std::min(kSparesSeconds, deadline.remaining_seconds()));
    if (missing.empty() || (grace && grace->expired())) break;
    if (lacks_neighbour && deadline.expired()) {
      const std::string report = handshakes.report(*neighbour);
      fail(Status::timeout, name_of(*neighbour), " did not answer rank ", setup.rank, "'s lifeline within ",
           setup.timeout_seconds, " s", report.empty() ? "" : ": " + report + cure(*neighbour));
    }
    std::vector<pollfd> ready = handshakes.waits_for();
    for (const int descriptor : setup.descriptors) ready.push_back({descriptor, POLLIN, 0});
    wait_for(ready, std::min(deadline.remaining_seconds(), kTurnSeconds));
  }
  if (!no_route.empty()) fail(Status::system, no_route);
}

}  // namespace gossamer
