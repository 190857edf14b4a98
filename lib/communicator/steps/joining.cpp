// The steps of a process that is no member: it gets the group's state, follows the members, and is let in.
#include <cstring>

#include "lib/communicator/steps/steps.hpp"

namespace gossamer {

using group::Peer;

namespace {

std::unique_ptr<Communicator> communicator_of_one(Config config) {
  const auto copy = [](void*, const void* mine, void* all, std::size_t bytes) {
    std::memcpy(all, mine, bytes);
    return 0;
  };
  config.trace.clear();
  return Communicator::create(*callback_bootstrap({0, 1, copy, nullptr}), config);
}

void expect_group(const Peer& peer) {
  if (peer.has_group_ended()) fail(Status::peer, "all members have ended before this process could join them");
}

bool reaches_all_members(Peer& peer) {
  const auto is_reached = [&](group::Name member) {
    const auto line = peer.lines().all().find(member);
    return line != peer.lines().all().end() && line->second.reach() == group::Reach::found;
  };
  return !peer.known_members().empty() && std::ranges::all_of(peer.known_members(), is_reached);
}

}  // namespace

void Steps::become_newcomer() {
  comm_ = communicator_of_one(config_);
  joining_ = Joining();
}

/// Each attempt of a newcomer that cannot work with the members holds them up. The first may have failed by chance.
void Steps::count_drop() {
  constexpr int kMostDrops = 2;
  if (!peer_->look([](Peer& peer) { return peer.ballots().is_dropped(); }) || ++drops_ < kMostDrops) return;
  fail(Status::system, "this process cannot join: the members have let it in ", drops_,
       " times, and could make no sum with it", setback_.empty() ? " in time" : ": " + setback_);
}

/// Under a new name, with the old one's acquaintances.
void Steps::begin_anew() {
  count_drop();
  if (!joining_) Log(comm_->rank(), config_.log).warn("the others go on without this rank, which joins them anew");
  const group::Roster known = peer_->look([](Peer& peer) {
    expect_group(peer);
    return peer.acquaintances();
  });
  const group::Affiliation affiliation = peer_->look([](Peer& peer) { return peer.lines().self().affiliation; });
  joining_ = Joining{.knock = {.step = {}, .can_follow = !joining_ || joining_->knock.can_follow}};
  peer_.emplace(options_);
  peer_->with([&](Peer& peer) {
    peer.lines().affiliate(affiliation);
    peer.introduce(known);
  });
  peer_->search();
  is_described_ = false;
  entered_ = 0;
  feeds_ = {};
  step_.rank = -1;
}

/// `seconds`: since the last call. A trial may fail for a while because a member is dying, or a link is down.
void Steps::mind_obstacle(const std::string& obstacle, double seconds) {
  constexpr double kWarningSeconds = 2;
  constexpr std::string_view kCure =
      "; members must reach each other at their own addresses, without NAT, and on the ports in docs/security.md";
  const double before = joining_->blocked_seconds;
  const double now = joining_->blocked_seconds = obstacle.empty() ? 0 : before + seconds;
  if (now > config_.timeout_seconds) fail(Status::system, "this process cannot join: ", obstacle, kCure);
  if (before <= kWarningSeconds && now > kWarningSeconds) {
    Log(-1, config_.log).warn("this process cannot join yet: ", obstacle, kCure);
  }
}

/// Knocks until `is_over`. The members may be in a long step: while all of them answer, this process is more patient.
void Steps::await_members(FunctionRef<bool(Peer&)> is_over) {
  constexpr double kKnockSeconds = 0.05;
  constexpr double kSearchSeconds = 1;
  constexpr double kWhileAllAnswer = 10;  // times the timeout
  double waited = 0;                      // since the last bytes of shares
  Clock::time_point searched = Clock::now();
  std::uint64_t bytes = 0;
  do {
    mind_obstacle(peer_->look([](Peer& peer) { return peer.obstacle(); }), kKnockSeconds);
    const bool all_answer = peer_->with([&](Peer& peer) {
      if (!peer.refusal().empty()) fail(Status::mismatch, "this process cannot join: ", peer.refusal());
      expect_group(peer);
      peer.knock(joining_->knock);
      if (const std::uint64_t now = peer.bytes_taken_in(); std::exchange(bytes, now) != now) waited = 0;
      return reaches_all_members(peer);
    });
    const double most = config_.timeout_seconds * (all_answer ? kWhileAllAnswer : 1);
    waited += kKnockSeconds;
    if (waited > most) {
      fail(Status::timeout, "this process has not been let in within ", most, " s: ",
           all_answer ? "the members end no step, or are as many as can be"
                      : "it must reach every member, and looks for them at " + options_.meeting.words());
    }
    if (!all_answer && seconds_since(searched) > kSearchSeconds) {
      peer_->search();
      searched = Clock::now();
    }
  } while (!peer_->wait(kKnockSeconds, is_over));
}

/// Takes the shares of a state that is newer than this process's, which then holds none until it has written them.
bool Steps::take_state(Peer& peer, std::vector<group::Share>& shares) {
  const group::FeedId feed = peer.intake().feed();
  if (feed == joining_->feed) return false;
  std::optional<std::vector<group::Share>> all = peer.intake().take(feed.step);
  if (!all) return false;
  shares = std::move(*all);
  peer.ballots().hold(std::nullopt);
  return true;
}

/// The program has the state before the step of the shares, once it has applied the results in them.
void Steps::arrive(std::span<const group::Share> shares) {
  joining_->feed = shares.front().feed;
  joining_->knock.step = shares.front().step;
  joining_->knock.holds = false;
  joining_->is_awaited = shares.front().tensors.has_value();
  step_.size = static_cast<int>(shares.size());
  if (joining_->is_awaited) Feeds::load_tensors(shares, *comm_);
}

/// Returns when this process is a member or was left out, or with false when it can follow the members for a step.
bool Steps::join() {
  for (;;) {
    joining_->knock.holds = joining_->is_awaited;
    std::vector<group::Share> shares;
    bool is_decided = false;
    await_members([&](Peer& peer) {
      is_decided = peer.is_member() || peer.ballots().is_out();
      const bool follows = joining_->knock.step && !joining_->is_awaited && peer.intake().feed() == joining_->feed;
      return is_decided || follows || take_state(peer, shares);
    });
    if (is_decided) {
      if (!standing().is_out) joining_.reset();
      return true;
    }
    if (shares.empty()) {
      step_ = {*joining_->knock.step, 0, -1, step_.size};
      return false;
    }
    kept_.write(shares);
    arrive(shares);
    Log(-1, config_.log).info("has the ", kept_.bytes(), " bytes of the state before step ", shares.front().step);
  }
}

/// Without results the step is void: the next one begins with a new state.
void Steps::end_as_follower() {
  std::optional<std::vector<group::Share>> shares;
  await_members([&](Peer& peer) {
    if (peer.intake().feed() != joining_->feed || peer.ballots().is_out()) return true;
    shares = peer.intake().take(step_.number + 1);
    return shares.has_value();
  });
  joining_->knock.step.reset();
  if (!shares) return;
  try {
    calls_.take_results(Feeds::results_in(*shares));
  } catch (const Error& error) {
    if (error.status() != Status::corrupt) throw;
    Log(-1, config_.log).info("cannot follow the members, who will wait instead: ", error.what());
    joining_->knock.can_follow = false;
    return begin_anew();
  }
  arrive(*shares);
}

}  // namespace gossamer
