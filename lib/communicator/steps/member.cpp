#include "lib/communicator/steps/member.hpp"

#include <cassert>
#include <filesystem>

#include "lib/bootstrap/all_or_none.hpp"
#include "lib/bootstrap/speakers.hpp"
#include "lib/outer/fragments.hpp"
#include "lib/team/rdma_choice.hpp"
#include "lib/team/team_builder.hpp"
#include "lib/tensor/state_part.hpp"

namespace gossamer {

using group::GroupStatus;
using group::LocalNode;

/// Counts the errors with which a step has ended in one view after the other.
class Member::RetryPolicy {
 public:
  explicit RetryPolicy(double timeout_seconds) noexcept : timeout_seconds_(timeout_seconds) {}

  /// Whether this member should try another view. One whose own trouble lasts leaves, so that the others can go on. A
  /// single error of the system may come of a peer that dies while the two connect. So may a refusal to share
  /// memory with that peer, while this member `is_entering` a view.
  bool may_pass(const Error& error, bool is_entering) {
    constexpr int kMostOwn = 4;
    constexpr int kFewestInAll = 10;
    // A member that stalls while the ports are tried looks cut off, too, so the first time passes.
    if (dynamic_cast<const CutOffError*>(&error) != nullptr) return !std::exchange(was_cut_off_, true);
    if (all_++ == 0) first_ = Clock::now();
    if (all_ > kFewestInAll && seconds_since(first_) > timeout_seconds_) return false;
    if (error.status() == Status::peer || dynamic_cast<const OthersError*>(&error) != nullptr) return true;
    const bool may_be_chance =
        error.status() == Status::system || (is_entering && error.status() == Status::unsupported);
    return may_be_chance && ++own_ <= kMostOwn;
  }

 private:
  double timeout_seconds_;
  Clock::time_point first_{};
  int all_ = 0;
  int own_ = 0;
  bool was_cut_off_ = false;
};

namespace {

bool owes_exchange(const TensorSlot* slot) {
  const Fragments* const parts = slot->tensor->fragments();
  return parts != nullptr && parts->owed();
}

/// A call between steps that meets a change of members may end on some members, and fail on the others. Such a call
/// counts for all members, and its codec begins anew. Collective.
void level_call_counts(Bootstrap& members, const Communicator& comm) {
  struct Counts {
    std::uint64_t calls;
    std::uint64_t dense;
    std::uint64_t rounds;
  };
  const std::vector<TensorSlot*> slots = comm.tensors().registered();
  Blob mine;
  for (const TensorSlot* const slot : slots) {
    const Progress& own = StatePart(*slot->tensor).state.progress;
    append(mine, Counts{own.calls, own.dense, own.rounds});
  }
  for (const Blob& each : gather_blobs(members, mine)) {
    if (each.size() != mine.size()) continue;  // That member has destroyed a tensor, which the calls will find out.
    ByteReader reader(each);
    for (const TensorSlot* const slot : slots) {
      const auto theirs = reader.get<Counts>();
      TensorState& state = StatePart(*slot->tensor).state;
      // After different numbers of mixes the common models differ, which must remain an error.
      if (theirs.calls == state.progress.calls || theirs.rounds != state.progress.rounds) continue;
      state.progress.calls = std::max(state.progress.calls, theirs.calls);
      state.progress.dense = std::max(state.progress.dense, static_cast<std::uint32_t>(theirs.dense));
      state.reset_codec();
    }
  }
}

}  // namespace

GroupStatus Member::status() const {
  return node_->look([](LocalNode& node) { return node.member().status(); });
}

void Member::note_progress(std::uint64_t calls) const {
  node_->look([&](LocalNode& node) { node.note_progress({step_, calls}); });
}

GroupStatus Member::begin_step() {
  const GroupStatus now = status();
  if (now.is_out) return now;
  step_ = now.step;
  note_progress(0);
  transfer_.begin_step(*node_, now, training_);
  if (transfer_.any()) training_.log.transcribe();
  return now;
}

bool Member::can_make_calls() const {
  return node_->look([this](LocalNode& node) { return node.member().sums_in(entered_); });
}

bool Member::end_step() {
  try {
    if (commit_step()) return true;
  } catch (const Error& error) {
    // A process that was stopped may meet an error before it hears what has become of the group.
    constexpr double kNewsSeconds = 1;
    const bool may_be_out = error.status() == Status::timeout || error.status() == Status::peer;
    if (!may_be_out || !node_->wait(kNewsSeconds, [](LocalNode& node) { return node.is_out(); })) throw;
  }
  training_.log.restore();
  return false;
}

/// Makes the sums in one view after the other, until all members of a view have them. Returns false if this process has
/// been left out.
bool Member::commit_step() {
  note_progress(group::StepProgress::kAtEnd);
  RetryPolicy retries(training_.config.timeout_seconds);
  GroupStatus now = status();
  for (; now.step == step_; now = status()) {
    assert(entered_ <= now.view.number);
    warn_of_stalls(now.rank);
    if (now.is_out) return false;
    try_view(now, retries, [&] {
      make_sums(now);
      await_commit(now);
    });
  }
  training_.log.commit();
  transfer_.end_step(*node_, now, results_, training_);
  if (entered_ == now.view.number) training_.exchanged_between_steps.clear();
  return true;
}

/// Does the work in this view, and gives the view up if that fails. If the view is ending, it waits for the next.
void Member::try_view(const GroupStatus& now, RetryPolicy& retries, FunctionRef<void()> work) {
  if (now.is_changing) return await_view(now);
  try {
    work();
  } catch (const Error& error) {
    expect_no_interruption();
    // A refused allocation may have left any object half changed.
    if (error.status() == Status::memory && dynamic_cast<const OthersError*>(&error) == nullptr) throw;
    // While newcomers are on probation they are taken for the cause of any error, and the next view drops them.
    const bool has_suspects = now.step == now.view.step && !now.view.on_probation.empty();
    if (!has_suspects && !retries.may_pass(error, entered_ != now.view.number)) throw;
    last_error_ = error.what();
    Log(now.rank, training_.config.log).debug("view ", now.view.number, " makes no sums: ", error.what());
    node_->with([&](LocalNode& node) { node.member().give_up_view(now.view.number); });
  }
}

void Member::give_up_view() const {
  node_->with([&](LocalNode& node) { node.member().give_up_view(entered_); });
}

bool Member::regroup() {
  give_up_view();
  RetryPolicy retries(training_.config.timeout_seconds);
  std::optional<bool> has_begun;
  while (!has_begun) {
    const GroupStatus now = status();
    if (now.is_out) return true;
    try_view(now, retries, [&] { has_begun = enter(now, false); });
  }
  return *has_begun;
}

void Member::make_sums(const GroupStatus& now) {
  if (entered_ != now.view.number) {
    enter(now, true);
    training_.log.repeat();
  }
  training_.log.expect_results(*training_.comm);
  transfer_.drop_uninvited(now);
  results_ = transfer_.any() ? training_.log.results() : StepLog::Results();
}

/// Returns whether any member is in a step.
bool Member::enter(const GroupStatus& now, bool is_in_step) {
  const Clock::time_point start = Clock::now();
  group::ViewEntry entry{.checksum = training_.log.checksum_of_call_counts(*training_.comm)};
  begin_wait(now);
  entry.on_missing = [&](const std::string& name) {
    for_members_.remind(
        [&] { return sentence(name, " to end ", training_.news.step(now.step), " with the new members"); });
  };
  const std::unique_ptr<Bootstrap> members = node_->bootstrap(now.view.number, entry);
  if (now.view.step == 0) {  // In later views all members are in a step.
    const Blob all = members->allgather(bytes_in(is_in_step));
    is_in_step = std::ranges::any_of(all, [](std::byte each) { return each != std::byte{0}; });
  }
  const auto configuration = [&] {
    Config config = training_.config;
    if (!config.trace.empty()) {
      config.trace = sentence((std::filesystem::path(config.folder) / config.trace).string(), ".view", now.view.number);
    }
    return config;
  };
  training_.log.change_team(*training_.comm, build_team(*members, configuration, &training_.comm->team()));
  if (entry.checksums_differ) level_call_counts(*members, *training_.comm);
  for (const TensorSlot* const slot : training_.exchanged_between_steps) {
    TensorState& state = StatePart(*slot->tensor).state;
    state.resets_codec |= state.codec().linear() != nullptr;
  }
  entered_ = now.view.number;
  const Log log(now.rank, training_.config.log);
  log.info("view ", entered_, " has ", training_.comm->team().size, " members from step ", now.step, " on; entered in ",
           fixed(seconds_since(start), 3), " s");
  GroupNews::Persons persons = node_->look([&](LocalNode& node) {
    training_.news.note_absences(node);
    return GroupNews::members_of(node, now.view);
  });
  training_.news.enter(std::move(persons), now.rank, now.view);
  if (now.rank != 0) return is_in_step;
  if (const std::size_t dropped = now.view.dropped.size(); dropped > 0) {
    log.warn(training_.news.step(now.step), " goes on without ", dropped, dropped == 1 ? " newcomer" : " newcomers",
             " with whom no sum could be made: ", last_error_);
  }
  node_->publish(log);
  return is_in_step;
}

void Member::begin_wait(const GroupStatus& now) {
  const auto size = static_cast<int>(now.view.members.size());
  for_members_.write_to(log_of_waits(Log(now.rank, training_.config.log), now.rank, size));
  for_members_.begin();
}

/// Says that this member has all sums, and waits until all have, or the view ends.
void Member::await_commit(const GroupStatus& now) {
  constexpr double kProgressSeconds = 0.05;
  const double timeout = training_.config.call_timeout_seconds;
  const auto is_over = [&](LocalNode& node) { return !node.member().can_commit(now); };
  const StateTransfer::Moment moment{
      .step = now.step,
      .state_bytes = training_.kept.bytes(),
      .can_be_followed = training_.can_be_followed && !results_.is_inflated,
      .owes_exchange = transfer_.any() && std::ranges::any_of(training_.comm->tensors().registered(), owes_exchange)};
  node_->with([&](LocalNode& node) {
    if (!is_over(node)) node.member().vote_to_commit(transfer_.ready(node.member().join_requests(), moment));
  });
  // A send over RDMA is done before its message has arrived, and only the sender's endpoint learns of a loss. So the
  // engine must go on, and tell the member that waits for such a message.
  const double turn = std::min(kProgressSeconds, timeout);
  double waited = 0;
  const auto whom = [&] {
    const auto voter = [&](LocalNode& node) { return is_over(node) ? "the members" : node.member().missing_voter(); };
    return sentence(node_->look(voter), " to end ", training_.news.step(now.step), ": that process lives, but is late");
  };
  do {
    if (waited == turn) begin_wait(now);  // A short wait does without.
    if (waited > turn) for_members_.remind(whom);
    training_.comm->team().engine->progress();
    waited += turn;
  } while (!node_->wait(turn, is_over) && waited < timeout);
  node_->look([&](LocalNode& node) {
    if (is_over(node)) return;
    fail(Status::timeout, node.member().missing_voter(), " lives, but has not ended step ", now.step, " within ",
         timeout, " s");
  });
}

/// Waits for the vote, and before that for newcomers, as long as their programs say that they wait, too.
void Member::await_view(const GroupStatus& now) {
  constexpr double kTurnSeconds = 1;
  const double timeout = training_.config.timeout_seconds;
  const double turn = std::min(kTurnSeconds, timeout);
  LongWait wait(Log(0), timeout);
  for (double voting = 0; !node_->wait(turn, [&](LocalNode& node) { return node.member().is_past(now); });) {
    const bool votes = node_->with([&](LocalNode& node) {
      node.member().turn_away_silent(Seconds(timeout / 2));
      return node.member().wants_change();
    });
    voting = votes ? voting + turn : 0;
    if (voting >= timeout) {
      const group::NodeIds lost = node_->look([](LocalNode& node) { return node.member().lost(); });
      const std::string hole = node_->look([](LocalNode& node) { return node.links().black_hole(); });
      fail(Status::peer, (group::NodeIds(now.view.members) - lost).size(), " of ", now.view.members.size(),
           " ranks are left after ", timeout, " s; it takes more than half of them to go on",
           training_.config.needs_majority ? " (quorum=majority)" : ", or half if the others are known to be dead",
           hole.empty() ? "" : "; ", hole);
    }
    mind_vote(now, voting, wait);
    // The group may go on with processes that this one does not know.
    if (votes) node_->search_again(Log(now.rank, training_.config.log));
  }
}

/// The vote has taken so many seconds; none while the members wait for newcomers. The first member that is left speaks.
void Member::mind_vote(const GroupStatus& now, double seconds, LongWait& wait) {
  constexpr double kLongestUsualVote = 2;
  const GroupNews::Persons missing = node_->look([&](LocalNode& node) {
    GroupNews::Persons all = GroupNews::members_of(node, now.view);
    std::erase_if(all, [lost = node.member().lost()](const auto& each) { return !lost.contains(each.id); });
    return all;
  });
  const auto size = static_cast<int>(now.view.members.size());
  const bool is_first = std::ranges::count_if(missing, [&](auto& each) { return each.rank < now.rank; }) == now.rank;
  const Log log = speakers_log(Log(now.rank, training_.config.log), is_first, size);
  const bool is_any_silent = std::ranges::count(missing, group::Absence::silent, &GroupNews::Person::absence) > 0;
  const bool half_will_do = !is_any_silent && !training_.config.needs_majority;
  if (seconds >= kLongestUsualVote && 2 * std::ssize(missing) >= size + (half_will_do ? 1 : 0)) {
    training_.news.lack_quorum(log, missing, size, now.step, training_.config.timeout_seconds);
  }
  wait.write_to(log);
  wait.remind([&] {
    const std::string step = training_.news.step(now.step);
    if (seconds == 0) return sentence("newcomers to take the state before ", step);
    return sentence("more than half of the ", size, " members to go on with ", step, missing.empty() ? "" : ": ",
                    GroupNews::absences_of(missing));
  });
}

void Member::warn_of_stalls(int rank) const {
  for (const std::string& host : node_->look([](LocalNode& node) { return node.take_stalled_hosts(); })) {
    Log(rank, training_.config.log)
        .warn("host ", printable(host),
              " has left the packets of a data connection unanswered, but not the heartbeats; ",
              "the connections are made anew. If that recurs, check the firewalls and the MTU on the way");
  }
}

}  // namespace gossamer
