#include "lib/membership/group/ballots.hpp"

#include <limits>

namespace gossamer::group {

void Ballots::receive(NodeId from, const Message& message) {
  if (!is_out_) std::visit([&](const auto& each) { on(from, each); }, message);
}

void Ballots::send(const NodeIds& to, const Message& message) {
  for (const NodeId each : to) {
    if (each != self_) outgoing_.push_back({each, message});
  }
  if (to.contains(self_)) receive(self_, message);
}

void Ballots::notice(NodeId other, Reach reach) {
  if (reach == Reach::alive) return lost_.erase(other);
  lost_.insert(other);
  if (reach == Reach::dead) dead_.insert(other);
  turn_away(other);
  now_.is_revoked |= members_.contains(other);
  count_promises();
  count_votes();
}

void Ballots::excuse(NodeId other, std::uint64_t view) {
  excused_.emplace(other, view);
  count_promises();
  count_votes();
}

void Ballots::give_up_view() {
  if (is_ending()) return;
  now_.gave_up = now_.is_revoked = true;
  send(members_, GaveUp{view_});
}

void Ballots::on(NodeId from, const GaveUp& gave_up) {
  if (is_current(from, gave_up.view)) now_.is_revoked = true;
}

// ---- Newcomers -----------------------------------------------------------------------------------------------------

void Ballots::add_pending(NodeId newcomer, std::optional<std::uint64_t> holds) {
  if (view_.number == 0 || members_.contains(newcomer) || lost_.contains(newcomer)) return;
  pending_.insert(newcomer);
  holds_.erase(newcomer);
  if (holds) holds_.emplace(newcomer, *holds);
}

void Ballots::turn_away(NodeId newcomer) {
  if (pending_.contains(newcomer)) turned_away_.insert(newcomer);
  pending_.erase(newcomer);
  holds_.erase(newcomer);
}

bool Ballots::holds(NodeId newcomer, std::uint64_t step) const {
  const auto said = holds_.find(newcomer);
  return said != holds_.end() && said->second == step;
}

// ---- Steps: nobody applies a sum before all have it ----------------------------------------------------------------

void Ballots::vote_to_commit(const NodeIds& ready) {
  if (is_out_ || is_ending() || now_.has_voted || !now_.admitted.empty()) return;
  now_.has_voted = true;
  send(members_, CommitVote{view_.number, step_, pending_ - std::exchange(turned_away_, {}), ready});
}

void Ballots::on(NodeId from, const CommitVote& vote) {
  if (is_behind(from, vote.view)) return;
  Tally& tally = tallies_.try_emplace({vote.view, vote.step}, Tally{{}, vote.pending, vote.ready}).first->second;
  tally = {tally.members | NodeIds({from}), tally.pending & vote.pending, tally.ready & vote.ready};
  // A member is at most one step ahead, or in the first step of a later view.
  constexpr std::size_t kMostTallies = 64;
  if (tallies_.size() > kMostTallies) tallies_.erase(std::prev(tallies_.end()));
  count_commit_votes();
}

NodeIds Ballots::missing_votes() const {
  const auto tally = tallies_.find({view_.number, step_});
  return tally == tallies_.end() ? members_ : members_ - tally->second.members;
}

void Ballots::count_commit_votes() {
  if (!now_.has_voted || !missing_votes().empty()) return;
  const Tally tally = tallies_.at({view_.number, step_});
  finish_step();
  now_.invited = tally.pending;
  now_.admitted = tally.pending & tally.ready;
}

void Ballots::learn_finished(std::uint64_t view, std::uint64_t steps) {
  if (view == view_.number && steps > step_ && now_.has_voted) finish_step();
}

void Ballots::finish_step() {
  ++step_;
  now_.has_voted = false;
  now_.invited.clear();
  tallies_.erase(tallies_.begin(), tallies_.lower_bound({view_.number, step_}));
}

// ---- The proposer --------------------------------------------------------------------------------------------------

bool Ballots::wants_change() const {
  if (view_.number == 0 || is_out_) return false;
  if (is_ending()) return true;
  if (now_.admitted.empty()) return false;
  // With one newcomer lost, the others are not waited for: they may be lost to a member that waits for this one.
  if (!(now_.admitted - (pending_ - turned_away_)).empty()) return true;
  return std::ranges::all_of(now_.admitted, [this](NodeId newcomer) { return holds(newcomer, step_); });
}

/// The first member that reaches the others proposes at once, the k-th after k times `patience`. A ballot that is under
/// way gets some time, of random length, unless its proposer is lost.
std::optional<double> Ballots::tick(double now, double patience, const NodeIds& elsewhere) {
  if (now_.due && now >= *now_.due) {
    now_.due.reset();
    if (wants_change()) propose(elsewhere);
  }
  if (!wants_change()) return now_.due = std::nullopt;
  const auto before = std::count_if(view_.members.begin(), view_.members.begin() + view_.rank_of(self_),
                                    [this](NodeId member) { return !lost_.contains(member); });
  const bool waits = now_.has_promised() && !is_leaderless();
  const bool is_urgent = before == 0 && !waits;
  if (!now_.due || (is_urgent && !now_.is_urgent)) {
    const double pause = waits ? std::uniform_real_distribution(1.0, 2.0)(random_) : 0;
    now_.due = now + (static_cast<double>(before) + pause) * patience;
    now_.is_urgent = is_urgent;
  }
  return now_.due;
}

void Ballots::propose(const NodeIds& elsewhere) {
  // Only one ballot is let pass: a proposer without a quorum would else keep this member from asking for good.
  if (now_.yield == Yield::once && !is_leaderless()) {
    now_.yield = Yield::has_yielded;
    return;
  }
  now_.yield = Yield::no;
  const Ballot ballot{now_.promised.round + 1, self_};
  now_.proposal = Proposal{ballot};
  // By now the group may consist of processes that this one has never known.
  send(ballot.round > 1 ? members_ | elsewhere : members_, Prepare{view_, ballot});
}

void Ballots::on(NodeId from, const Promise& promise) {
  std::optional<Proposal>& own = now_.proposal;
  if (promise.view != view_.number || !own || promise.ballot != own->ballot || own->next) return;
  own->promises.emplace(from, promise);
  dead_ = dead_ | (promise.dead & members_);
  count_promises();
}

/// More than half of the members; or half of them, if the others are proven dead. The dead count as members: they may
/// have voted for a view before they died. Only those who have left without a vote do not count.
bool Ballots::is_quorum(const NodeIds& some) const {
  NodeIds voters = members_;
  for (const auto& [other, view] : excused_) {
    if (view <= view_.number) voters.erase(other);
  }
  const NodeIds absent = voters - some;
  if (2 * absent.size() == voters.size()) return (absent - dead_).empty();
  return 2 * absent.size() < voters.size();
}

void Ballots::count_promises() {
  if (!now_.proposal || now_.proposal->next) return;
  NodeIds promised;
  const Promise* latest = nullptr;  // of those that tell of an accepted view
  for (const auto& [member, promise] : now_.proposal->promises) {
    promised.insert(member);
    if (promise.accepted.number > 0 && (latest == nullptr || latest->accepted_in < promise.accepted_in)) {
      latest = &promise;
    }
  }
  if (!(members_ - lost_ - promised).empty() || !is_quorum(promised)) return;
  ask_for_votes(latest != nullptr ? View(latest->accepted) : choose(promised));
}

View Ballots::choose(const NodeIds& promised) const {
  View next{.number = view_.number + 1, .members = {}, .step = std::numeric_limits<std::uint64_t>::max()};
  bool any_gave_up = false;
  for (const auto& [member, promise] : now_.proposal->promises) {
    next.step = std::min(next.step, promise.steps);  // a member that has applied a sum knows that all have it
    any_gave_up |= promise.gave_up;
  }
  next.batch = view_.first_batch(next.step + 1);  // Members may have begun that step with this view's batches.
  if (next.step == view_.step) next.on_probation = view_.on_probation & promised;
  // A member that is missing would explain the failure. Else the newcomers do, since the others worked without them.
  if (any_gave_up && promised == members_) next.dropped = std::exchange(next.on_probation, {});
  if (next.on_probation == promised) next.on_probation.clear();
  std::ranges::copy_if(view_.members, std::back_inserter(next.members),
                       [&](NodeId member) { return promised.contains(member) && !next.dropped.contains(member); });
  if (next.dropped.empty()) add_newcomers(next);
  return next;
}

void Ballots::add_newcomers(View& next) const {
  NodeIds newcomers = pending_ - dead_;
  for (const auto& [member, promise] : now_.proposal->promises) newcomers = newcomers & promise.pending;
  // The old members stay the majority, unless there is only one.
  const std::size_t most = std::min(std::max<std::size_t>(2 * next.members.size() - 1, 2), kMostMembers);
  for (const NodeId newcomer : newcomers) {
    if (holds(newcomer, next.step) && next.members.size() < most) {
      next.members.push_back(newcomer);
      next.on_probation.insert(newcomer);
    }
  }
}

void Ballots::ask_for_votes(const View& next) {
  now_.proposal->next = next;
  send(NodeIds(members_), Accept{view_, now_.proposal->ballot, next});
}

void Ballots::on(NodeId from, const Accepted& accepted) {
  std::optional<Proposal>& own = now_.proposal;
  if (accepted.view != view_.number || !own || accepted.ballot != own->ballot || !own->next) return;
  own->votes.insert(from);
  count_votes();
}

/// A death may make a quorum of the votes that are there.
void Ballots::count_votes() {
  const std::optional<Proposal>& own = now_.proposal;
  if (!is_out_ && own && own->next && is_quorum(own->votes)) decide(View(*own->next));
}

void Ballots::decide(const View& next) {
  send(members_ | NodeIds(next.members), Decided{next});
}

// ---- The voters ----------------------------------------------------------------------------------------------------

bool Ballots::is_behind(NodeId other, std::uint64_t view) {
  if (view < view_.number) send(other, Decided{view_});
  return view < view_.number;
}

/// Whether the sender is in this process's view. If one of the two is behind, it learns the newer view.
bool Ballots::is_current(NodeId from, const View& theirs) {
  if (theirs.number > view_.number) on(from, Decided{theirs});
  return !is_behind(from, theirs.number) && theirs.number == view_.number && !is_out_;
}

void Ballots::on(NodeId from, const Prepare& prepare) {
  if (!is_current(from, prepare.view) || !(now_.promised < prepare.ballot)) return;
  now_.promised = prepare.ballot;
  if (now_.yield == Yield::no && from != self_) now_.yield = Yield::once;
  const std::uint64_t steps = step_ + (now_.has_voted ? 1 : 0);
  send(from, Promise{view_.number, prepare.ballot, now_.accepted_in, now_.accepted, steps, dead_ & members_, pending_,
                     now_.gave_up});
}

void Ballots::on(NodeId from, const Accept& accept) {
  if (!is_current(from, accept.view) || accept.ballot < now_.promised) return;
  now_.promised = now_.accepted_in = accept.ballot;
  now_.accepted = accept.next;
  send(from, Accepted{view_.number, accept.ballot});
}

void Ballots::on(NodeId /*from*/, const Decided& decided) {
  const View& next = decided.view;
  if (next.number <= view_.number) return;
  if (next.rank_of(self_) < 0) {
    is_out_ = view_.number > 0;
    is_dropped_ = next.dropped.contains(self_);
  } else if (view_.number > 0 || held_ == next.step) {
    enter(next);
  } else {
    is_out_ = true;  // voted in for a state that it has replaced since
  }
}

void Ballots::enter(const View& next) {
  const NodeIds newcomers = view_.number > 0 ? NodeIds(next.members) - members_ : NodeIds();
  view_ = View(next);  // An assignment that finds no memory would leave the new number with the old members.
  members_ = NodeIds(next.members);
  step_ = next.step;
  now_ = {};
  now_.is_revoked = !(lost_ & members_).empty();
  for (const NodeId member : members_) turn_away(member);
  tallies_.erase(tallies_.begin(), tallies_.lower_bound({view_.number, step_}));
  send(newcomers, Decided{next});  // the proposer may be dead, or out of their reach
}

}  // namespace gossamer::group
