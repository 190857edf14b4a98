#include "lib/communicator/steps/steps.hpp"

#include "lib/bootstrap/all_or_none.hpp"
#include "lib/bootstrap/secret_file.hpp"
#include "lib/team/own_listener.hpp"
#include "lib/team/rdma_choice.hpp"
#include "lib/team/team_builder.hpp"
#include "lib/tensor/fragments.hpp"
#include "lib/tensor/state_part.hpp"

namespace gossamer {

using group::LocalNode;

namespace {

/// The errors with which a step has ended in one view after the other.
class RetryPolicy {
 public:
  explicit RetryPolicy(double timeout_seconds) noexcept : timeout_seconds_(timeout_seconds) {}

  /// Whether this member should try another view. One whose own trouble lasts leaves, so that the others can go on. A
  /// single error of the system may come of a peer that dies while the two connect. So may a refusal to chunk
  /// memory with that node, while this member `is_entering` a view.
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

/// No later view reads the file again.
Config with_secret(Config config) {
  config.secret = read_secret(config.secret_file);
  return config;
}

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

Steps::Steps(std::unique_ptr<Communicator>& comm, const Config& config, const JobIdentity& job,
             std::unique_ptr<group::Attendance> attendance)
    : comm_(comm),
      config_(with_secret(config)),
      job_(job),
      attendance_(std::move(attendance)),
      options_{.seeds = group::Seeds(config.meet, job.family, attendance_->number(), job.port),
               .identity = identity_for(config_),
               .interface = config.interface,
               .patience_seconds = config.patience_seconds,
               .timeout_seconds = config.timeout_seconds,
               .idle_hook = config.idle_hook},
      node_(std::in_place, options_) {}

Steps::~Steps() {
  try {
    const auto leave = [this](LocalNode& node) {
      if (node.is_member()) attendance_->finish(node.group());
      if (has_begun_) node.leave_in_order();
    };
    if (node_) node_->with(leave);
  } catch (const std::exception&) {
    // The thread of the node has failed, so the program has not finished.
  }
  step_log_.cancel();
}

void Steps::found(Bootstrap& founders) {
  if (static_cast<std::size_t>(founders.size()) > group::kMostMembers) {
    fail(Status::argument, "on_failure=shrink is for at most ", group::kMostMembers, " ranks, not ", founders.size());
  }
  node_->found(founders, job_.run);
  may_have_siblings_ = founders.size() != job_.ranks;
  entered_ = 1;
  step_.rank = founders.rank();
  step_.size = founders.size();
  if (step_.rank == 0) node_->publish(Log(0, config_.log));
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

void Steps::note_exchange_between_steps(const TensorSlot& slot) {
  if (has_begun_ && slot.is_registered) exchanged_between_steps_.insert(&slot);
}

void Steps::forget(const TensorSlot& slot) {
  exchanged_between_steps_.erase(&slot);
  step_log_.forget(slot);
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
  state_transfer_.state_bytes = kept_.bytes();
  node_->with([&](LocalNode& node) { node.describe_program(text + kept_.describe(), kept_.bytes()); });
}

/// Founders cannot see a group that is cut off or stopped, or that is founded at the same moment. Neither group can
/// know which of the two the user wants, so both go on.
void Steps::warn_of_other_groups() {
  for (const auto& [group, member] :
       node_->look([](LocalNode& node) { return node.links().prober().take_other_groups(); })) {
    const bool belongs_here =
        member.affiliation.has_run(job_.run) ? !may_have_siblings_ : job_.is_named || options_.seeds.is_chosen();
    if (!belongs_here || attendance_->has_finished(group) || !other_groups_.insert(group).second) continue;
    Log(step_.rank, config_.log)
        .warn("a second group of ", job_.name.words, " lives at ", member.address.text(), ", and trains a model of ",
              "its own. End one of the groups, and start its processes again; separate runs need a job= each");
  }
}

void Steps::warn_of_stalls() {
  for (const std::string& host : node_->look([](LocalNode& node) { return node.links().take_stalled_hosts(); })) {
    Log(step_.rank, config_.log)
        .warn("host ", printable(host),
              " has left the packets of a data connection unanswered, but not the heartbeats; ",
              "the connections are made anew. If that recurs, check the firewalls and the MTU on the way");
  }
}

GroupStatus Steps::group_status() {
  return node_->look([](LocalNode& node) { return GroupStatus(node); });
}

/// The last team would keep the port open.
void Steps::leave_group() noexcept {
  if (!node_) return;
  const std::shared_ptr<group::NodeListener> own = listener();
  node_.reset();
  own->close();
}

/// A process whose step fails leaves the group, so that the others need not wait for it. Does nothing after that.
void Steps::try_or_leave(FunctionRef<void()> work) noexcept {
  if (failure_) return;
  failure_ = error_of(work);
  if (!failure_) return;
  newcomer_.reset();
  leave_group();
  attendance_.reset();
  step_.rank = -1;
}

/// The same, but throws why this process has left.
void Steps::or_leave(FunctionRef<void()> work) {
  if (failure_) fail(failure_->status(), "this process has left the group: ", failure_->what());
  try_or_leave(work);
  if (failure_) throw Error(*failure_);
}

Steps::Step Steps::begin() {
  if (in_step_) fail(Status::argument, "step ", step_.number, " has begun: call goss_step_end first");
  comm_->tensors().expect_no_calls();
  has_begun_ = true;
  step_log_.begin();
  or_leave([this] {
    // The members may have reset their tensors for new weights, which a follower gets only with a new state.
    if (newcomer_ && newcomer_->has_reset_tensors()) begin_anew();
    for (;;) {
      describe_program();
      if (const std::optional<std::uint64_t> followed = newcomer_ ? newcomer_->begin_step() : std::nullopt) {
        step_ = {*followed, 0, -1, newcomer_->members()};
        return;
      }
      const GroupStatus now = group_status();
      if (now.is_out) {
        begin_anew();
        continue;
      }
      newcomer_.reset();
      const std::uint64_t batch = now.view.first_batch(now.step) + static_cast<std::uint64_t>(now.rank);
      step_ = {now.step, batch, now.rank, static_cast<int>(now.view.members.size())};
      node_->look([&](LocalNode& node) { node.reach({now.step, 0}); });
      warn_of_other_groups();
      state_transfer_.begin_step(*node_, now, kept_, *comm_);
      if (state_transfer_.any()) step_log_.transcribe();
      return;
    }
  });
  in_step_ = true;
  return step_;
}

void Steps::post(const Exchange& wanted, Communicator::Form form) {
  Tensor& tensor = *wanted.slot.tensor;
  if (wanted.is_mix) {
    const bool is_mean = config_.mixing.starts_with("mean");
    if (!is_mean && tensor.gossip() == nullptr) tensor.expect_mix_between_ranks();
    can_be_followed_ &= is_mean;
  }
  post([&](StepLog::Fate fate) { step_log_.post(wanted, form, fate); });
}

void Steps::post(const AverageList& list, Communicator::Form form) {
  post([&](StepLog::Fate fate) { step_log_.post(list, form, fate); });
}

/// If this process leaves the group here, the end of the step says so.
void Steps::post(FunctionRef<void(StepLog::Fate)> to_log) {
  using Fate = StepLog::Fate;
  if (newcomer_) return to_log(Fate::followed);
  Fate fate = Fate::deferred;
  try_or_leave([&] {
    node_->look([&](LocalNode& node) {
      if (node.ballots().view().number == entered_ && !node.ballots().is_changing()) fate = Fate::made;
    });
  });
  to_log(fate);
  try_or_leave([this] { node_->look([this](LocalNode& node) { node.reach({step_.number, step_log_.exchanges()}); }); });
}

void Steps::end() {
  if (!in_step_ && !failure_) fail(Status::argument, "no step has begun: call goss_step_begin first");
  step_log_.expect_collected();
  in_step_ = false;
  or_leave([this] {
    if (newcomer_ ? !newcomer_->end_step(step_log_) : !end_unless_left_out()) begin_anew();
    if (entered_ == group_status().view.number) exchanged_between_steps_.clear();
  });
  if (const std::optional<Error> error = step_log_.common_error()) throw Error(*error);
}

// ---- The end of a step ---------------------------------------------------------------------------------------------

/// Returns false if this process has been left out. The program then has its inputs back.
bool Steps::end_unless_left_out() {
  try {
    if (end_as_member()) return true;
  } catch (const Error& error) {
    // A process that was stopped may meet an error before it hears what has become of the group.
    constexpr double kNewsSeconds = 1;
    const bool may_be_out = error.status() == Status::timeout || error.status() == Status::peer;
    if (!may_be_out || !node_->wait(kNewsSeconds, [](LocalNode& node) { return node.ballots().is_out(); })) throw;
  }
  step_log_.restore();
  return false;
}

/// False if this process has been left out.
bool Steps::end_as_member() {
  node_->look([this](LocalNode& node) { node.reach({step_.number, group::StepProgress::kAtEnd}); });
  RetryPolicy retries(config_.timeout_seconds);
  GroupStatus now = group_status();
  for (; now.step == step_.number; now = group_status()) {
    warn_of_stalls();
    if (now.is_out) return false;
    if (now.is_changing) {
      await_view(now);
      continue;
    }
    try {
      make_sums(now);
      await_sums(now);
    } catch (const Error& error) {
      // A refused allocation may have left any object half changed.
      if (error.status() == Status::memory && dynamic_cast<const OthersError*>(&error) == nullptr) throw;
      // While newcomers are on probation they are taken for the cause of any error, and the next view drops them.
      const bool has_suspects = now.step == now.view.step && !now.view.on_probation.empty();
      if (!has_suspects && !retries.may_pass(error, entered_ != now.view.number)) throw;
      last_error_ = error.what();
      Log(now.rank, config_.log).debug("view ", now.view.number, " makes no sums: ", error.what());
      node_->with([&](LocalNode& node) {
        if (node.ballots().view().number == now.view.number) node.ballots().give_up_view();
      });
    }
  }
  drops_ = 0;
  state_transfer_.end_step(*node_, now, results_, *comm_);
  // Not those of the newest view, which some members may know already and others not.
  step_.rank = comm_->team().rank;
  step_.size = comm_->team().size;
  return true;
}

void Steps::make_sums(const GroupStatus& now) {
  if (entered_ != now.view.number) {
    enter(now);
    step_log_.repeat();
  }
  step_log_.expect_results(*comm_);
  state_transfer_.drop_uninvited(now);
  results_ = state_transfer_.any() ? step_log_.results() : StepLog::Results();
}

void Steps::enter(const GroupStatus& now) {
  const Clock::time_point start = Clock::now();
  const int size = comm_->team().size;
  group::ViewEntry entry{.checksum = step_log_.checksum_of_call_counts(*comm_)};
  const std::unique_ptr<Bootstrap> members = node_->bootstrap(now.view.number, entry);
  const auto configuration = [&] {
    Config config = config_;
    if (!config.trace.empty()) config.trace += sentence(".view", now.view.number);
    return config;
  };
  step_log_.change_team(*comm_, build_team(*members, configuration, &comm_->team()));
  if (entry.checksums_differ) level_call_counts(*members, *comm_);
  for (const TensorSlot* const slot : exchanged_between_steps_) {
    TensorState& state = StatePart(*slot->tensor).state;
    state.resets_codec |= state.codec().linear() != nullptr;
  }
  entered_ = now.view.number;
  const Log log(now.rank, config_.log);
  log.info("view ", entered_, " has ", comm_->team().size, " members from step ", now.step, " on; entered in ",
           fixed(seconds_since(start), 3), " s");
  if (now.rank != 0) return;
  if (const std::size_t dropped = now.view.dropped.size(); dropped > 0) {
    log.warn("step ", now.step, " goes on without ", dropped, dropped == 1 ? " newcomer" : " newcomers",
             " with whom no sum could be made: ", last_error_);
  } else if (comm_->team().size < size) {
    log.warn("step ", now.step, " goes on with ", comm_->team().size, " of ", size, " members");
  }
  node_->publish(log);
}

/// Says that this member has all sums, and waits until all have, or the view ends.
void Steps::await_sums(const GroupStatus& now) {
  constexpr double kProgressSeconds = 0.05;
  const auto is_over = [&](LocalNode& node) {
    const group::Ballots& ballots = node.ballots();
    return ballots.step() > now.step || ballots.view().number != now.view.number || ballots.is_ending() ||
           ballots.is_out();
  };
  const StateTransfer::Moment moment{
      can_be_followed_ && !results_.is_inflated,
      state_transfer_.any() && std::ranges::any_of(comm_->tensors().registered(), owes_exchange)};
  node_->with([&](LocalNode& node) {
    if (!is_over(node)) node.ballots().vote_to_commit(state_transfer_.ready(node, now.step, moment));
  });
  // A send over RDMA is done before its message has arrived, and only the sender's endpoint learns of a loss. So the
  // engine must go on, and tell the member that waits for such a message.
  const double turn = std::min(kProgressSeconds, config_.timeout_seconds);
  double waited = 0;
  do {
    comm_->team().engine->progress();
    waited += turn;
  } while (!node_->wait(turn, is_over) && waited < config_.timeout_seconds);
  node_->look([&](LocalNode& node) {
    if (is_over(node)) return;
    fail(Status::timeout, node.name_of(*node.ballots().missing_votes().begin()), " lives, but has not ended step ",
         now.step, " within ", config_.timeout_seconds, " s");
  });
}

/// Waits for the vote, and before that for newcomers, as long as their programs say that they wait, too.
void Steps::await_view(const GroupStatus& now) {
  constexpr double kTurnSeconds = 1;
  const auto is_over = [&](LocalNode& node) {
    const group::Ballots& ballots = node.ballots();
    return ballots.step() > now.step || ballots.view().number != now.view.number || ballots.is_out();
  };
  const double turn = std::min(kTurnSeconds, config_.timeout_seconds);
  for (double voting = 0; !node_->wait(turn, is_over);) {
    const bool votes = node_->with([&](LocalNode& node) {
      node.turn_away_silent(Seconds(config_.timeout_seconds / 2));
      return node.ballots().wants_change();
    });
    voting = votes ? voting + turn : 0;
    if (voting >= config_.timeout_seconds) {
      const std::size_t left = node_->look(
          [&](LocalNode& node) { return (group::NodeIds(now.view.members) - node.ballots().lost()).size(); });
      fail(Status::peer, left, " of ", now.view.members.size(), " ranks are left after ", config_.timeout_seconds,
           " s; it takes more than half of them to go on",
           config_.needs_majority ? " (quorum=majority)" : ", or half if the others are known to be dead");
    }
    // The group may go on with processes that this one does not know.
    if (votes) node_->search_again(Log(now.rank, config_.log));
  }
}

// ---- Becoming a newcomer --------------------------------------------------------------------------------------------

void Steps::become_newcomer() {
  comm_ = std::make_unique<Communicator>(team_of_one(config_, listener()));
  newcomer_.emplace(*node_, config_, kept_, *comm_, true);
}

/// Each attempt of a newcomer that cannot work with the members holds them up. The first may have failed by chance.
void Steps::count_drop() {
  constexpr int kMostDrops = 2;
  if (!node_->look([](LocalNode& node) { return node.ballots().is_dropped(); }) || ++drops_ < kMostDrops) return;
  fail(Status::system, "this process cannot join: the members have let it in ", drops_,
       " times, and could make no sum with it", last_error_.empty() ? " in time" : ": " + last_error_);
}

/// Makes this process a newcomer with a new id. It keeps the addresses of the processes that it knows.
void Steps::begin_anew() {
  count_drop();
  if (!newcomer_)
    Log(comm_->team().rank, config_.log).warn("the others go on without this rank, which joins them anew");
  const group::Roster known = node_->look([](LocalNode& node) {
    node.expect_group();
    return node.acquaintances();
  });
  const group::Affiliation affiliation = node_->look([](LocalNode& node) { return node.links().self().affiliation; });
  const bool has_overflowed = node_->look([](LocalNode& node) { return node.chunk_inbox().has_overflowed(); });
  if (has_overflowed) Log(-1, config_.log).info("lacks the memory to follow the members, who will wait instead");
  const bool can_follow = !has_overflowed && (!newcomer_ || newcomer_->can_follow());
  leave_group();
  newcomer_.emplace(node_.emplace(options_), config_, kept_, *comm_, can_follow);
  node_->with([&](LocalNode& node) {
    node.links().affiliate(affiliation);
    node.introduce(known);
  });
  node_->search_again(Log(-1, config_.log));
  is_described_ = false;
  entered_ = 0;
  state_transfer_ = {};
  step_.rank = -1;
}

}  // namespace gossamer
