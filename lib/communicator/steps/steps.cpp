#include "lib/communicator/steps/steps.hpp"

#include <cstring>

#include "lib/bootstrap/all_or_none.hpp"
#include "lib/bootstrap/secret_file.hpp"
#include "lib/team/own_port.hpp"
#include "lib/team/rdma_choice.hpp"
#include "lib/team/team_builder.hpp"
#include "lib/tensor/checkpoint.hpp"
#include "lib/tensor/fragments.hpp"

namespace gossamer {

using group::Peer;

namespace {

/// The errors with which a step has ended in one view after the other.
class Setbacks {
 public:
  explicit Setbacks(double timeout_seconds) noexcept : timeout_seconds_(timeout_seconds) {}

  /// Whether this member should try another view. One whose own trouble lasts leaves, so that the others can go on. A
  /// single error of the system may come of a peer that dies while the two connect.
  bool may_pass(const Error& error) {
    constexpr int kMostOwn = 4;
    constexpr int kFewestInAll = 10;
    // A member that stalls while the ports are tried looks cut off, too, so the first time passes.
    if (dynamic_cast<const CutOffError*>(&error) != nullptr) return !std::exchange(was_cut_off_, true);
    if (all_++ == 0) first_ = Clock::now();
    if (all_ > kFewestInAll && seconds_since(first_) > timeout_seconds_) return false;
    if (error.status() == Status::peer || dynamic_cast<const OthersError*>(&error) != nullptr) return true;
    return error.status() == Status::system && ++own_ <= kMostOwn;
  }

 private:
  double timeout_seconds_;
  Clock::time_point first_{};
  int all_ = 0;
  int own_ = 0;
  bool was_cut_off_ = false;
};

/// No later view reads the file again.
Config with_secret(Config config) {
  config.secret = read_secret(config.secret_file);
  return config;
}

/// A newcomer has this team until it is let in. The team opens no port of its own.
std::unique_ptr<Team> team_of_one(Config config, std::shared_ptr<group::Port> port) {
  const auto copy = [](void*, const void* mine, void* all, std::size_t bytes) {
    std::memcpy(all, mine, bytes);
    return 0;
  };
  config.trace.clear();
  const std::unique_ptr<Bootstrap> alone = callback_bootstrap({0, 1, copy, nullptr});
  alone->port = std::move(port);
  return build_team(*alone, [&] { return config; });
}

bool owes_exchange(const TensorSlot* slot) {
  const Fragments* const parts = slot->tensor->fragments();
  return parts != nullptr && parts->owed();
}

std::uint64_t checksum_of_common_models(const Communicator& comm) {
  std::uint64_t sum = 0;
  for (const TensorSlot* const slot : comm.tensors().registered()) {
    if (const MoveJournal* const journal = slot->tensor->journal()) sum += journal->checksum();
  }
  return sum;
}

/// A newcomer has registered its tensors alone, and may have chosen other codecs than the members have.
void take_over(std::span<const CarriedTensor> carried, Communicator& comm,
               FunctionRef<std::unique_ptr<Team>()> make_team) {
  const std::vector<TensorSlot*> slots = comm.tensors().registered();
  const auto codec_of = [](const TensorSlot* slot) { return slot->tensor->plan().registered_codec(); };
  if (std::ranges::equal(carried, slots, {}, &CarriedTensor::codec, codec_of)) {
    for (std::size_t i = 0; i < slots.size(); ++i) Checkpoint(*slots[i]->tensor).restore(carried[i].state);
  } else {
    comm.change_team(make_team(), carried);
  }
  for (const TensorSlot* const slot : slots) {
    Fragments* const parts = slot->tensor->fragments();
    if (owes_exchange(slot)) parts->owe_as_newcomer(parts->owed());
  }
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

Steps::Steps(std::unique_ptr<Communicator>& comm, const Config& config, const Belonging& job,
             std::unique_ptr<group::Attendance> attendance)
    : comm_(comm),
      config_(with_secret(config)),
      job_(job),
      attendance_(std::move(attendance)),
      options_{.meeting = group::Meeting(config.meet, job.family, attendance_->number(), job.port),
               .identity = identity_for(config_),
               .interface = config.interface,
               .patience_seconds = config.patience_seconds,
               .timeout_seconds = config.timeout_seconds},
      peer_(std::in_place, options_) {}

Steps::~Steps() {
  try {
    if (!peer_) return;
    peer_->with([this](Peer& peer) {
      if (peer.is_member()) attendance_->finish(peer.group());
      if (has_begun_) peer.leave_in_order();
    });
  } catch (const std::exception&) {
    // The thread of the peer has failed, so the program has not finished.
  }
}

void Steps::found(Bootstrap& founders) {
  if (static_cast<std::size_t>(founders.size()) > group::kMostMembers) {
    fail(Status::argument, "on_failure=shrink is for at most ", group::kMostMembers, " ranks, not ", founders.size());
  }
  peer_->found(founders, job_.run);
  may_have_siblings_ = founders.size() != job_.ranks;
  entered_ = 1;
  step_.rank = founders.rank();
  step_.size = founders.size();
  if (step_.rank == 0) peer_->publish(Log(0, config_.log));
  if (step_.size == 1 && is_automatic(config_.codec)) {
    Log(0, config_.log)
        .warn(
            "codec=auto goes by the links between the founders, and a single founder has none. So nothing is "
            "compressed when others join: name a codec, such as int8");
  }
}

// ---- The program's calls -------------------------------------------------------------------------------------------

void Steps::keep(const std::string& name, MutableBytes memory) {
  if (name.empty()) fail(Status::argument, "kept memory needs a name of at least one character");
  kept_.keep(name, memory);
  is_described_ = false;
}

void Steps::forget(const TensorSlot& slot) {
  calls_.forget(slot);
  is_described_ = false;
}

void Steps::describe_program() {
  if (std::exchange(is_described_, true)) return;
  std::string text = sentence("gossamer ", goss_version(), "\n");
  for (const char letter : config_.common()) text += letter == ' ' ? '\n' : letter;
  text += "\n";
  for (const TensorSlot* const slot : comm_->tensors().registered()) {
    const Shape& shape = slot->tensor->shape();
    text += sentence("tensor '", slot->tensor->name(), "' of ", name_of(shape.dtype), ", dims");
    for (const std::size_t each : shape.dims) text += sentence(" ", each);
    const Matrices& matrices = slot->tensor->plan().matrices();
    if (config_.is_isotropic && shape.dims.size() == 1 && !matrices.empty())
      text += sentence(", packed matrices of hash ", matrices.hash(0));
    text += sentence(slot->codec.empty() ? "" : ", codec ", slot->codec, "\n");
  }
  feeds_.state_bytes = kept_.bytes();
  peer_->with([&](Peer& peer) { peer.describe_program(text + kept_.describe(), kept_.bytes()); });
}

/// Founders cannot see a group that is cut off or stopped, or that is founded at the same moment. Neither group can
/// know which of the two the user wants, so both go on.
void Steps::warn_of_other_groups() {
  for (const auto& [group, member] : peer_->look([](Peer& peer) { return peer.lines().scout().take_other_groups(); })) {
    const bool belongs_here =
        member.affiliation.has_run(job_.run) ? !may_have_siblings_ : job_.is_named || options_.meeting.is_chosen();
    if (!belongs_here || attendance_->has_finished(group) || !other_groups_.insert(group).second) continue;
    Log(step_.rank, config_.log)
        .warn("a second group of ", job_.identity.words, " lives at ", member.address.text(),
              ", and trains a model of ",
              "its own. End one of the groups, and start its processes again; separate runs need a job= each");
  }
}

Standing Steps::standing() {
  return peer_->look([](Peer& peer) { return Standing(peer); });
}

/// The last team would keep the port open.
void Steps::leave_group() noexcept {
  if (!peer_) return;
  const std::shared_ptr<group::Port> own = port();
  peer_.reset();
  own->close();
}

/// A process whose step fails leaves the group, so that the others need not wait for it.
template <typename Work>
auto Steps::or_leave(Work&& work) {
  if (failure_) fail(failure_->status(), "this process has left the group: ", failure_->what());
  try {
    return work();
  } catch (const Error& error) {
    failure_ = error;
  } catch (const std::bad_alloc&) {
    failure_.emplace(Status::memory, "out of memory");
  }
  leave_group();
  attendance_.reset();
  step_.rank = -1;
  throw Error(*failure_);
}

Steps::Step Steps::begin() {
  if (in_step_) fail(Status::argument, "step ", step_.number, " has begun: call goss_step_end first");
  comm_->tensors().expect_no_calls();
  has_begun_ = true;
  or_leave([this] {
    // The members may have reset their tensors for new weights, which a follower gets only with a new state.
    if (joining_ && joining_->common_models && joining_->common_models != checksum_of_common_models(*comm_))
      begin_anew();
    for (;;) {
      describe_program();
      if (joining_ && !join()) return;
      const Standing now = standing();
      if (now.is_out) {
        begin_anew();
        continue;
      }
      const std::uint64_t batch = now.view.first_batch(now.step) + static_cast<std::uint64_t>(now.rank);
      step_ = {now.step, batch, now.rank, static_cast<int>(now.view.members.size())};
      peer_->look([&](Peer& peer) { peer.reach({now.step, 0}); });
      warn_of_other_groups();
      return feeds_.begin_step(*peer_, now, kept_, *comm_);
    }
  });
  calls_.begin(feeds_.any());
  in_step_ = true;
  return step_;
}

void Steps::post(const Exchange& wanted, Communicator::Form form) {
  Tensor& tensor = *wanted.slot.tensor;
  if (!wanted.op) {
    const bool is_mean = config_.mixing.starts_with("mean");
    if (!is_mean && tensor.gossip() == nullptr) tensor.expect_mix_between_ranks();
    can_be_followed_ &= is_mean && !tensor.role().bucket;
  }
  post([&](StepCalls::Fate fate) { calls_.post(wanted, form, fate); });
}

void Steps::post(const AverageList& list, Communicator::Form form) {
  post([&](StepCalls::Fate fate) { calls_.post(list, form, fate); });
}

void Steps::post(FunctionRef<void(StepCalls::Fate)> to_calls) {
  const bool can_be_made = peer_->look([this](Peer& peer) {
    const group::Ballots& ballots = peer.ballots();
    return ballots.view().number == entered_ && !ballots.is_ending() && ballots.admitted().empty();
  });
  using Fate = StepCalls::Fate;
  to_calls(joining_ ? Fate::followed : can_be_made ? Fate::made : Fate::deferred);
  if (!joining_) peer_->look([this](Peer& peer) { peer.reach({step_.number, calls_.exchanges()}); });
}

void Steps::end() {
  if (!in_step_ && !failure_) fail(Status::argument, "no step has begun: call goss_step_begin first");
  calls_.expect_collected();
  in_step_ = false;
  or_leave([this] {
    if (joining_) return end_as_follower();
    try {
      if (end_as_member()) return;
    } catch (const Error& error) {
      // A process that was stopped may meet an error before it hears what has become of the group.
      constexpr double kNewsSeconds = 1;
      const bool may_be_out = error.status() == Status::timeout || error.status() == Status::peer;
      if (!may_be_out || !peer_->wait(kNewsSeconds, [](Peer& peer) { return peer.ballots().is_out(); })) throw;
    }
    calls_.restore();
    begin_anew();
  });
  if (const std::optional<Error> error = calls_.common_error()) throw Error(*error);
}

// ---- The end of a step ---------------------------------------------------------------------------------------------

/// False if this process has been left out.
bool Steps::end_as_member() {
  peer_->look([this](Peer& peer) { peer.reach({step_.number, group::Position::kAtEnd}); });
  Setbacks setbacks(config_.timeout_seconds);
  Standing now = standing();
  for (; now.step == step_.number; now = standing()) {
    if (now.is_out) return false;
    if (now.is_changing) {
      await_view(now);
      continue;
    }
    try {
      make_sums(now);
      await_sums(now);
    } catch (const Error& error) {
      // While newcomers are on probation they are taken for the cause of any error, and the next view drops them.
      const bool has_suspects = now.step == now.view.step && !now.view.on_probation.empty();
      if (!has_suspects && !setbacks.may_pass(error)) throw;
      setback_ = error.what();
      Log(now.rank, config_.log).debug("view ", now.view.number, " makes no sums: ", error.what());
      peer_->with([&](Peer& peer) {
        if (peer.ballots().view().number == now.view.number) peer.ballots().give_up_view();
      });
    }
  }
  drops_ = 0;
  feeds_.end_step(*peer_, now, results_.bytes, *comm_);
  // Not those of the newest view, which some members may know already and others not.
  step_.rank = comm_->team().rank;
  step_.size = comm_->team().size;
  return true;
}

void Steps::make_sums(const Standing& now) {
  if (entered_ != now.view.number) {
    enter(now);
    calls_.repeat();
  }
  calls_.expect_results(*comm_);
  results_ = feeds_.any() ? calls_.results() : StepCalls::Results();
}

void Steps::enter(const Standing& now) {
  const Clock::time_point start = Clock::now();
  Config config = config_;
  if (!config.trace.empty()) config.trace += sentence(".view", now.view.number);
  const int size = comm_->team().size;
  comm_->team().engine->abort({-1, Status::peer, "the members have changed"});  // The next team needs the connections.
  std::unique_ptr<Team> team = build_team(
      *peer_->bootstrap(now.view.number), [&] { return config; }, &comm_->team());
  calls_.change_team(*comm_, std::move(team));
  entered_ = now.view.number;
  const Log log(now.rank, config_.log);
  log.info("view ", entered_, " has ", comm_->team().size, " members from step ", now.step, " on; entered in ",
           fixed(seconds_since(start), 3), " s");
  if (now.rank != 0) return;
  if (const std::size_t dropped = now.view.dropped.size(); dropped > 0) {
    log.warn("step ", now.step, " goes on without ", dropped, dropped == 1 ? " newcomer" : " newcomers",
             " with whom no sum could be made: ", setback_);
  } else if (comm_->team().size < size) {
    log.warn("step ", now.step, " goes on with ", comm_->team().size, " of ", size, " members");
  }
  peer_->publish(log);
}

/// Says that this member has all sums, and waits until all have, or the view ends.
void Steps::await_sums(const Standing& now) {
  constexpr double kProgressSeconds = 0.05;
  const auto is_over = [&](Peer& peer) {
    const group::Ballots& ballots = peer.ballots();
    return ballots.step() > now.step || ballots.view().number != now.view.number || ballots.is_ending() ||
           ballots.is_out();
  };
  const Feeds::Moment moment{can_be_followed_ && !results_.is_inflated,
                             feeds_.any() && std::ranges::any_of(comm_->tensors().registered(), owes_exchange)};
  peer_->with([&](Peer& peer) {
    if (!is_over(peer)) peer.ballots().say_summed(feeds_.ready(peer, now.step, moment));
  });
  // A send over RDMA is done before its message has arrived, and only the sender's endpoint learns of a loss. So the
  // engine must go on, and tell the member that waits for such a message.
  const double turn = std::min(kProgressSeconds, config_.timeout_seconds);
  double waited = 0;
  do {
    comm_->team().engine->progress();
    waited += turn;
  } while (!peer_->wait(turn, is_over) && waited < config_.timeout_seconds);
  peer_->look([&](Peer& peer) {
    if (is_over(peer)) return;
    fail(Status::timeout, peer.name_of(*peer.ballots().unsummed().begin()), " lives, but has not ended step ", now.step,
         " within ", config_.timeout_seconds, " s");
  });
}

/// Waits for the vote, and before that for newcomers, as long as their programs say that they wait, too.
void Steps::await_view(const Standing& now) {
  constexpr double kTurnSeconds = 1;
  const auto is_over = [&](Peer& peer) {
    const group::Ballots& ballots = peer.ballots();
    return ballots.step() > now.step || ballots.view().number != now.view.number || ballots.is_out();
  };
  const double turn = std::min(kTurnSeconds, config_.timeout_seconds);
  for (double voting = 0; !peer_->wait(turn, is_over);) {
    const bool votes = peer_->with([&](Peer& peer) {
      peer.turn_away_silent(Seconds(config_.timeout_seconds / 2));
      return peer.ballots().wants_change();
    });
    voting = votes ? voting + turn : 0;
    if (voting >= config_.timeout_seconds) {
      const std::size_t left =
          peer_->look([&](Peer& peer) { return (group::Names(now.view.members) - peer.ballots().lost()).size(); });
      fail(Status::peer, left, " of ", now.view.members.size(), " ranks are left after ", config_.timeout_seconds,
           " s; it takes more than half of them to go on",
           config_.needs_majority ? " (quorum=majority)" : ", or half if the others are known to be dead");
    }
    if (votes) peer_->search();  // the group may go on with processes that this one does not know
  }
}

// ---- A process that is no member gets the group's state, follows the members, and is let in -------------------------

void Steps::become_newcomer() {
  comm_ = std::make_unique<Communicator>(team_of_one(config_, port()));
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
  if (!joining_) Log(comm_->team().rank, config_.log).warn("the others go on without this rank, which joins them anew");
  const group::Roster known = peer_->look([](Peer& peer) {
    expect_group(peer);
    return peer.acquaintances();
  });
  const group::Affiliation affiliation = peer_->look([](Peer& peer) { return peer.lines().self().affiliation; });
  const bool has_overflowed = peer_->look([](Peer& peer) { return peer.intake().has_overflowed(); });
  if (has_overflowed) Log(-1, config_.log).info("lacks the memory to follow the members, who will wait instead");
  const bool can_follow = !has_overflowed && (!joining_ || joining_->knock.can_follow);
  joining_ = Joining{.knock = {.step = {}, .can_follow = can_follow}};
  leave_group();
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

/// `seconds`: since the last call. A connection may fail for a while because a member is dying, or a link is down.
void Steps::mind_obstacle(const std::string& obstacle, double seconds) {
  constexpr double kWarningSeconds = 2;
  constexpr std::string_view kCure = "; interface= must name a network that all members share";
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
      const std::string missing = peer_->look([](Peer& peer) { return peer.missing_line(); });
      fail(Status::timeout, "this process has not been let in within ", most, " s: ",
           all_answer ? "the members end no step, or are as many as can be"
                      : "it must reach every member, and looks for them at " + options_.meeting.words(),
           missing.empty() ? "" : "; ", missing);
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
void Steps::arrive(std::span<group::Share> shares) {
  joining_->feed = shares.front().feed;
  joining_->knock.step = shares.front().step;
  joining_->knock.holds = false;
  joining_->is_awaited = shares.front().is_awaited;
  joining_->lacks_sequel = shares.front().has_sequel;
  step_.size = static_cast<int>(shares.size());
  if (shares.front().tensors)
    take_over(Feeds::tensors_in(shares, *comm_), *comm_, [this] { return team_of_one(config_, port()); });
}

/// Returns the shares that lead to `step`, or nothing if the hand-over has become void.
std::optional<std::vector<group::Share>> Steps::await_shares(std::uint64_t step) {
  std::optional<std::vector<group::Share>> shares;
  await_members([&](Peer& peer) {
    if (peer.intake().feed() != joining_->feed || peer.is_out()) return true;
    shares = peer.intake().take(step);
    return shares.has_value();
  });
  if (!shares) joining_->knock.step.reset();
  return shares;
}

void Steps::await_sequel() {
  if (const auto shares = await_shares(*joining_->knock.step + 1)) kept_.write(*shares, KeptMemory::Blocks::small);
}

/// Returns when this process is a member or was left out, or with false when it can follow the members for a step.
bool Steps::join() {
  if (std::exchange(joining_->lacks_sequel, false)) await_sequel();
  for (;;) {
    joining_->knock.holds = joining_->is_awaited;
    std::vector<group::Share> shares;
    bool is_decided = false;
    await_members([&](Peer& peer) {
      is_decided = peer.is_member() || peer.is_out();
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
    kept_.write(shares, KeptMemory::Blocks::all);
    arrive(shares);
    Log(-1, config_.log).info("has the ", kept_.bytes(), " bytes of the state before step ", shares.front().step);
  }
}

/// Without results the step is void: the next one begins with a new state.
void Steps::end_as_follower() {
  std::optional<std::vector<group::Share>> shares = await_shares(step_.number + 1);
  joining_->common_models.reset();
  if (!shares) return;
  try {
    calls_.take_results(Feeds::results_in(*shares));
    arrive(*shares);
    joining_->common_models = checksum_of_common_models(*comm_);
  } catch (const Error& error) {
    if (error.status() != Status::corrupt) throw;
    Log(-1, config_.log).info("cannot follow the members, who will wait instead: ", error.what());
    joining_->knock.can_follow = false;
    begin_anew();
  }
}

}  // namespace gossamer
