#include "lib/communicator/steps/steps.hpp"

#include <cassert>

#include "lib/bootstrap/secret_file.hpp"
#include "lib/team/own_listener.hpp"

namespace gossamer {

using group::LocalNode;

namespace {

/// No later view reads the file again.
Config with_secret(Config config) {
  config.secret = stored_secret(config.secret_file);
  return config;
}

}  // namespace

Steps::Steps(std::unique_ptr<Communicator>& comm, ArrayLists& lists, const Config& config, const JobIdentity& job,
             std::unique_ptr<group::Attendance> attendance)
    : training_{comm, lists, with_secret(config)},
      job_(job),
      attendance_(std::move(attendance)),
      options_{.seeds = group::Seeds(config.meet, job.family, attendance_->number(), job.port),
               .identity = identity_for(training_.config),
               .binding = binding_for(config, {}),
               .interface = config.interface,
               .patience_seconds = config.patience_seconds,
               .timeout_seconds = config.timeout_seconds,
               .call_timeout_seconds = config.call_timeout_seconds,
               .idle_hook = config.idle_hook},
      state_(Searching{std::make_unique<group::NodeThread>(options_)}) {}

Steps::~Steps() {
  leave();
  training_.log.cancel();
}

void Steps::leave() noexcept {
  try {
    const auto tell = [this](LocalNode& own) {
      if (own.is_member()) attendance_->finish(own.group());
      has_begun_ ? own.leave_in_order() : own.leave();
    };
    if (node() != nullptr) node()->with(tell);
  } catch (const std::exception&) {
    // The thread of the node has failed, so the program has not finished.
  }
}

// ---- States ---------------------------------------------------------------------------------------------------------

group::NodeThread* Steps::node() const noexcept {
  if (const auto* const searching = std::get_if<Searching>(&state_)) return searching->node.get();
  if (const auto* const joining = std::get_if<Joining>(&state_)) return &joining->node();
  if (const auto* const following = std::get_if<Following>(&state_)) return &following->node();
  if (const auto* const member = std::get_if<Member>(&state_)) return &member->node();
  return nullptr;
}

void Steps::found(Bootstrap& founders) {
  if (static_cast<std::size_t>(founders.size()) > group::kMostMembers) {
    fail(Status::argument, "on_failure=shrink is for at most ", group::kMostMembers, " ranks, not ", founders.size());
  }
  node()->found(founders, job_.run);
  may_have_siblings_ = founders.size() != job_.ranks;
  become_member(std::move(std::get<Searching>(state_).node), 1);
  step_.rank = founders.rank();
  step_.size = founders.size();
  const auto members = [](LocalNode& own) { return GroupNews::members_of(own, own.member().status().view); };
  const std::string meeting = options_.seeds.is_chosen() ? node()->where_it_looks() : "";
  training_.news.found(node()->look(members), step_.rank, meeting);
  if (step_.rank == 0) node()->publish(log_of(0));
  if (step_.size == 1 && is_automatic(training_.config.codec)) {
    log_of(0).warn(
        "codec=auto goes by the links between the founders, and a single founder has none. So nothing is "
        "compressed when others join: name a codec, such as int8");
  }
}

void Steps::join() {
  training_.comm = std::make_unique<Communicator>(team_of_one(training_.config, listener()));
  become_joining(Newcomer(std::move(std::get<Searching>(state_).node), training_, true));
  step_.rank = -1;
}

void Steps::become_member(std::unique_ptr<group::NodeThread> node, std::uint64_t entered) noexcept {
  state_.emplace<Member>(std::move(node), training_, entered);
}

/// The last team would keep the listener open.
void Steps::become_left(const Error& cause) noexcept {
  const std::shared_ptr<group::NodeListener> old = node() == nullptr ? nullptr : listener();
  state_.emplace<Left>(Left{cause});
  if (old) old->close();
  training_.news.leave();
  step_.rank = -1;
}

/// Makes this process a newcomer with a new node, which knows the addresses that the old node knew. The old node ends
/// first, so that the new node can take its port.
void Steps::rejoin() {
  count_drop();
  const Following* const following = std::get_if<Following>(&state_);
  const Newcomer* const newcomer =
      following != nullptr ? static_cast<const Newcomer*>(following) : std::get_if<Joining>(&state_);
  if (newcomer == nullptr)
    log_of(training_.comm->team().rank).warn("the others go on without this rank, which joins them anew");
  const LocalNode::Acquaintances known = node()->look([](LocalNode& old) { return old.acquaintances(); });
  const bool has_overflowed = node()->look([](LocalNode& old) { return old.newcomer().inbox().has_overflowed(); });
  if (has_overflowed) log_of(-1).info("lacks the memory to follow the members, who will wait instead");
  const bool can_follow = !has_overflowed && (newcomer == nullptr || newcomer->can_follow());
  become_left(Error(Status::peer, "the others go on without this process"));
  options_.identity = identity_for(training_.config);  // The device of interface= may have a new address.
  options_.binding = binding_for(training_.config, {});
  become_joining(Newcomer(std::make_unique<group::NodeThread>(options_), training_, can_follow));
  node()->with([&](LocalNode& next) { next.introduce(known); });
  node()->search_again(log_of(-1));
  is_described_ = false;
}

/// Each attempt of a newcomer that cannot work with the members holds them up. The first may have failed by chance.
void Steps::count_drop() {
  constexpr int kMostDrops = 2;
  const Member* const member = std::get_if<Member>(&state_);
  if (member != nullptr && !member->last_error().empty()) drop_cause_ = member->last_error();
  if (!node()->look([](LocalNode& old) { return old.is_dropped(); }) || ++drops_ < kMostDrops) return;
  fail(Status::system, "this process cannot join: the members have let it in ", drops_,
       " times, and could make no sum with it", drop_cause_.empty() ? " in time" : ": " + drop_cause_);
}

/// A process whose step fails leaves the group for good, so that the others need not wait for it. Does nothing after
/// that.
void Steps::try_or_leave(FunctionRef<void()> work) noexcept {
  if (std::holds_alternative<Left>(state_)) return;
  if (const std::optional<Error> error = error_of(work)) {
    become_left(*error);
    attendance_.reset();
  }
  assert(std::holds_alternative<Left>(state_) == (attendance_ == nullptr));
}

/// The same, but throws why this process has left.
void Steps::or_leave(FunctionRef<void()> work) {
  if (const Left* const left = std::get_if<Left>(&state_)) {
    fail(left->cause.status(), "this process has left the group: ", left->cause.what());
  }
  try_or_leave(work);
  if (const Left* const left = std::get_if<Left>(&state_)) throw Error(left->cause);
}

bool Steps::regroup() {
  training_.comm->expect_not_begun("goss_comm_regroup");
  training_.comm->tensors().expect_no_calls();
  bool has_begun = true;
  or_leave([&] {
    Member* const member = std::get_if<Member>(&state_);
    if (member == nullptr) return;
    training_.log.begin();
    has_begun = member->regroup();
    step_.rank = training_.comm->team().rank;
    step_.size = training_.comm->team().size;
  });
  return has_begun;
}

// ---- A step --------------------------------------------------------------------------------------------------------

Steps::Step Steps::begin() {
  if (in_step_) fail(Status::argument, "step ", step_.number, " has begun: call goss_step_end first");
  training_.comm->tensors().expect_no_calls();
  const TimeBlocked::Span blocked(training_.comm->team().observations->blocked);
  has_begun_ = true;
  training_.log.begin();
  new_lists_.clear();
  or_leave([this] {
    std::optional<Step> step;
    while (!step) {
      describe_program();
      if (auto* const joining = std::get_if<Joining>(&state_)) {
        step = advance(*joining);
      } else if (auto* const following = std::get_if<Following>(&state_)) {
        step = advance(*following);
      } else {
        step = advance(std::get<Member>(state_));
      }
    }
    if (step_.rank < 0) {
      training_.comm->period_clock().restart(Clock::now());
      training_.comm->team().observations->joined = step->number + 1;
    }
    step_ = *step;
  });
  in_step_ = true;
  return step_;
}

// Each of the next three functions begins a step, or changes the state.

std::optional<Steps::Step> Steps::advance(Joining& joining) {
  const Newcomer::Outcome outcome = joining.join();
  if (outcome == Newcomer::Outcome::can_follow)
    become_following(std::move(joining));
  else if (outcome == Newcomer::Outcome::let_in)
    become_member(joining.release_node(), 0);
  else
    rejoin();
  return std::nullopt;
}

std::optional<Steps::Step> Steps::advance(Following& following) {
  // The members may have reset their tensors for new weights, which a follower gets only with a new snapshot.
  if (following.has_reset_tensors()) {
    rejoin();
  } else if (const std::optional<std::uint64_t> number = following.begin_step()) {
    return Step{*number, 0, -1, following.members()};
  } else {
    become_joining(std::move(following));
  }
  return std::nullopt;
}

std::optional<Steps::Step> Steps::advance(Member& member) {
  const group::GroupStatus now = member.begin_step();
  if (now.is_out) {
    rejoin();
    return std::nullopt;
  }
  warn_of_other_groups(now.rank);
  const std::uint64_t batch = now.view.first_batch(now.step) + static_cast<std::uint64_t>(now.rank);
  return Step{now.step, batch, now.rank, static_cast<int>(now.view.members.size())};
}

void Steps::post(const Exchange& wanted, Communicator::Form form) {
  Tensor& tensor = *wanted.slot.tensor;
  if (wanted.is_mix) {
    const bool is_mean = training_.config.mixing.starts_with("mean");
    if (!is_mean && tensor.gossip() == nullptr) tensor.expect_mix_between_ranks();
    training_.can_be_followed &= is_mean;
  }
  post([&](StepLog::Fate fate) { training_.log.post(wanted, form, fate); });
}

void Steps::post(const AverageList& list, Communicator::Form form) {
  post([&](StepLog::Fate fate) { training_.log.post(list, form, fate); });
}

std::span<TensorSlot* const> Steps::add_list(const ArrayLists::Description& list) {
  const std::span<TensorSlot* const> slots = training_.lists.add_alone(*training_.comm, list);
  training_.log.note_registration(slots);
  new_lists_.push_back(list);
  return slots;
}

bool Steps::has_mismatch() const {
  const std::optional<Error> error = training_.log.common_error();
  return error && error->status() == Status::mismatch;
}

/// If this process leaves the group here, the end of the step says so.
void Steps::post(FunctionRef<void(StepLog::Fate)> to_log) {
  using Fate = StepLog::Fate;
  if (std::holds_alternative<Following>(state_)) return to_log(Fate::followed);
  bool is_made = false;
  try_or_leave([&] { is_made = std::get<Member>(state_).can_make_calls(); });
  to_log(is_made ? Fate::made : Fate::deferred);
  try_or_leave([this] { std::get<Member>(state_).note_call(); });
}

void Steps::end() {
  if (!in_step_ && !std::holds_alternative<Left>(state_))
    fail(Status::argument, "no step has begun: call goss_step_begin first");
  training_.log.expect_collected();
  const TimeBlocked::Span blocked(training_.comm->team().observations->blocked);
  in_step_ = false;
  or_leave([this] {
    Member* const member = std::get_if<Member>(&state_);
    if (member != nullptr ? end_step(*member) : std::get<Following>(state_).end_step()) return;
    rejoin();
    training_.exchanged_between_steps.clear();
  });
  if (training_.log.exchanges() > 0) training_.comm->period_clock().restart(Clock::now());
  const std::optional<Error> error = training_.log.common_error();
  if (has_mismatch()) {  // The members may have registered different lists.
    for (const ArrayLists::Description& list : new_lists_) training_.lists.forget(list);
  }
  if (error) throw Error(*error);
}

/// A new list gets its shared memory by a collective call, which a death could cut short. So the members enter another
/// view for that, and repeat the step there. The list's call has shown that they are all in this step.
bool Steps::end_step(Member& member) {
  if (!new_lists_.empty() && training_.comm->team().host && !has_mismatch()) member.give_up_view();
  if (!member.end_step()) return false;
  drops_ = 0;
  // These are not the numbers of the newest view, which some members may know already and others not.
  step_.rank = training_.comm->team().rank;
  step_.size = training_.comm->team().size;
  return true;
}

// ---- The program ---------------------------------------------------------------------------------------------------

void Steps::keep(const std::string& name, const KeptMemory::Block& block) {
  if (name.empty()) fail(Status::argument, "kept memory needs a name of at least one character");
  training_.kept.keep(name, block);
  is_described_ = false;
}

void Steps::note_exchange_between_steps(const TensorSlot& slot) {
  if (has_begun_ && slot.is_registered) training_.exchanged_between_steps.insert(&slot);
}

void Steps::forget(const TensorSlot& slot) {
  training_.exchanged_between_steps.erase(&slot);
  training_.log.forget(slot);
  is_described_ = false;
}

void Steps::describe_program() {
  if (std::exchange(is_described_, true)) return;
  std::string text = sentence("gossamer ", goss_version(), "\n");
  for (const char letter : training_.config.compared()) text += letter == ' ' ? '\n' : letter;
  text += "\n";
  for (const TensorSlot* const slot : training_.comm->tensors().registered()) {
    if (slot->is_of_member()) continue;
    const Shape& shape = slot->tensor->shape();
    text += sentence("tensor '", slot->tensor->name(), "' of ", name_of(shape.dtype), ", dims");
    for (const std::size_t each : shape.dims) text += sentence(" ", each);
    const Matrices& matrices = slot->tensor->plan().matrices();
    if (training_.config.is_isotropic && shape.dims.size() == 1 && !matrices.empty())
      text += sentence(", packed matrices of hash ", matrices.hash(0));
    text += sentence(slot->codec.empty() ? "" : ", codec ", slot->codec, "\n");
  }
  node()->with([&](LocalNode& own) { own.describe_program(text + training_.kept.describe(), training_.kept.bytes()); });
}

/// Founders cannot see a group that is cut off or stopped, or that is founded at the same moment. Neither group can
/// know which of the two the user wants, so both go on.
void Steps::warn_of_other_groups(int rank) {
  for (const auto& [group, member] : node()->look([](LocalNode& own) { return own.take_other_groups(); })) {
    const bool belongs_here =
        member.affiliation.has_run(job_.run) ? !may_have_siblings_ : job_.is_named || options_.seeds.is_chosen();
    if (!belongs_here || attendance_->has_finished(group) || !other_groups_.insert(group).second) continue;
    log_of(rank).warn("a second group of ", job_.name.words, " lives at ", member.address.text(),
                      ", and trains a model of ",
                      "its own. End one of the groups, and start its processes again; separate runs need a job= each");
  }
}

}  // namespace gossamer
