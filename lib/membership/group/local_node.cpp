#include "lib/membership/group/local_node.hpp"

#include <cassert>

#include "base/philox.hpp"

namespace gossamer::group {

void LocalNode::serve(const std::vector<ControlLinks::Event>& events) {
  for (const ControlLinks::Event& event : events) {
    leave_if_free();
    if (has_left_) return;
    if (const Reach* const reach = std::get_if<Reach>(&event.what)) {
      notice(event.from, *reach);
    } else if (const auto& frame = std::get<Frame>(event.what); frame.kind == kEnvelope) {
      receive(event.from, frame.payload);
    }
  }
  settle();
}

void LocalNode::receive(NodeId from, Bytes bytes) {
  try {
    auto [of_group, content] = unpack<Envelope>(bytes);
    if (of_group != node_.group() || of_group == 0) return;
    if (bytes.size() > ControlLink::kLongestFrame && !std::holds_alternative<SnapshotChunk>(content)) {
      fail(Status::corrupt, "a message of ", bytes.size(), " bytes");
    }
    std::visit([&](auto& each) { on(from, std::move(each)); }, content);
  } catch (const Error& error) {
    if (error.status() == Status::memory) throw;
    node_.links.to(from).give_up();  // bytes that no process of a group sends
  }
}

void LocalNode::notice(NodeId other, Reach reach) {
  if (reach != Reach::alive) member_.pending_joins_.erase(other);
  if (reach == Reach::dead) have_died_.insert(other);  // The proof may come after the view has changed.
  if (have_left_.contains(other)) return;
  node_.ballots.notice(other, reach);
  if (reach == Reach::alive && node_.is_member() && node_.links.to(other).of_member) node_.ballots.tell_if_out(other);
}

/// A member that could get or send no sums must not get into the next view by small messages.
void LocalNode::send_ballots() {
  for (auto& [to, message] : node_.ballots.take_outgoing()) {
    if (std::holds_alternative<Prepare>(message) || std::holds_alternative<Promise>(message)) node_.links.to(to).pad();
    node_.send(to, std::move(message));
  }
}

void LocalNode::settle() {
  leave_if_free();
  if (has_left_) return;
  miss_those_who_left();
  NodeIds others;
  for (const auto& [other, link] : node_.links.all()) others.insert(other);
  const double now = Seconds(Clock::now().time_since_epoch()).count();
  // A member may be the only one to have seen a loss. Its turn must come before the timeout, whatever the patience.
  constexpr Seconds kLongestTurn{1};
  const double turn = std::min(node_.links.patience(), kLongestTurn).count();
  do proposal_due_ = node_.ballots.tick(now, turn, others);
  while (proposal_due_ && *proposal_due_ <= now);
  if (member_.follow_view()) newcomer_.follow_view();
  send_ballots();
  member_.revoke_ending_view();
}

Clock::time_point LocalNode::due() const noexcept {
  if (!proposal_due_) return Clock::time_point::max();
  return Clock::time_point(std::chrono::ceil<Clock::duration>(Seconds(*proposal_due_)));
}

void LocalNode::describe_program(std::string program, std::size_t kept_bytes) {
  node_.program_hash = fnv1a(program.data(), program.size());
  node_.program = std::move(program);
  node_.links.begin_steps(kept_bytes);
}

LocalNode::Acquaintances LocalNode::acquaintances() const {
  expect_group();
  Acquaintances known{node_.links.self().affiliation, {}};
  for (const auto& [other, link] : node_.links.all()) {
    if (link.contact() && link.reach() != Reach::dead) known.nodes.members.push_back({other, link.contact()->blob()});
  }
  return known;
}

void LocalNode::introduce(const Acquaintances& known) const {
  node_.links.affiliate(known.affiliation);
  node_.introduce(known.nodes);
}

// ---- Leaving -------------------------------------------------------------------------------------------------------

void LocalNode::note_progress(const StepProgress& progress) {
  progress_ = progress;
  if (!unmissed_.empty()) settle();
}

void LocalNode::leave_if_free() {
  if (is_leaving_ && (!node_.is_member() || node_.ballots.first_view_without_vote() == node_.ballots.view().number))
    leave();
}

void LocalNode::leave() {
  if (std::exchange(has_left_, true)) return;
  proposal_due_.reset();
  send_ballots();
  // A step that has not ended will not end with this member.
  const bool is_in_step = progress_ && progress_->step == node_.ballots.step();
  const StepProgress made{node_.ballots.step(), is_in_step ? progress_->calls : 0};
  const Leave leave{node_.ballots.view().number,
                    {made.step, std::min(made.calls, StepProgress::kAtEnd - 1)},
                    is_leaving_ ? std::optional(node_.ballots.first_view_without_vote()) : std::nullopt};
  for (const auto& [other, link] : node_.links.all()) node_.send(other, leave);
}

void LocalNode::on(NodeId from, const Leave& leave) {
  have_left_.insert(from);
  if (node_.is_member() && node_.ballots.view().rank_of(from) < 0) were_left_out_.insert(from);
  unmissed_.insert_or_assign(from, leave.progress);
  node_.ballots.learn_finished(leave.view, leave.progress.step);
  if (leave.excused_from) node_.ballots.excuse(from, *leave.excused_from);
}

void LocalNode::on(NodeId from, const Begun& begun) {
  begun_.insert_or_assign(from, begun.step);
}

/// At the end of a training all leave at the same point, one after the other: that must end nobody's last call. Nor may
/// the vote end a call that a slower member makes between steps, since nobody repeats such a call.
void LocalNode::miss_those_who_left() {
  if (unmissed_.empty()) return;
  tell_of_step();
  std::erase_if(unmissed_, [this](const auto& each) {
    const auto& [other, progress] = each;
    assert(have_left_.contains(other));
    const bool is_needed = progress_ && progress < *progress_ && have_all_begun(progress_->step);
    const bool is_missed = is_needed || node_.ballots.view().rank_of(other) < 0 || node_.ballots.wants_change();
    if (is_missed) node_.ballots.notice(other, Reach::dead);
    return is_missed;
  });
}

void LocalNode::tell_of_step() {
  const auto told = begun_.find(id());
  if (!progress_ || (told != begun_.end() && told->second == progress_->step)) return;
  begun_.insert_or_assign(id(), progress_->step);
  for (const NodeId member : node_.ballots.view().members) {
    if (member != id()) node_.send(member, Begun{progress_->step});
  }
}

bool LocalNode::have_all_begun(std::uint64_t step) const {
  return std::ranges::all_of(node_.ballots.view().members, [&](NodeId member) {
    const auto told = begun_.find(member);
    return have_left_.contains(member) || (told != begun_.end() && told->second >= step);
  });
}

void LocalNode::expect_group() const {
  const NodeIds& members = newcomer_.known_members();
  if (!members.empty() && (members - have_left_).empty()) {
    fail(Status::peer, "all members have ended before this process could join them");
  }
}

}  // namespace gossamer::group
