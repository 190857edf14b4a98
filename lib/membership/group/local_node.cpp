#include "lib/membership/group/local_node.hpp"

#include "base/philox.hpp"

namespace gossamer::group {
namespace {

constexpr std::uint32_t kEnvelope = ControlLink::kFirstKind;

double in_seconds(Clock::time_point time) noexcept {
  return Seconds(time.time_since_epoch()).count();
}

/// The first lines in which two descriptions of a program differ.
std::string difference(std::string_view theirs, std::string_view mine) {
  const auto same = static_cast<std::size_t>(std::ranges::mismatch(theirs, mine).in1 - theirs.begin());
  const std::size_t start = same == 0 ? 0 : theirs.rfind('\n', same - 1) + 1;
  const auto line_of = [start](std::string_view text) {
    text.remove_prefix(start);
    return text.empty() ? "nothing more" : printable(text.substr(0, text.find('\n')));
  };
  return sentence("the members have ", line_of(theirs), "; this process has ", line_of(mine));
}

}  // namespace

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
    if (of_group != group() || of_group == 0) return;
    if (bytes.size() > ControlLink::kLongestFrame && !std::holds_alternative<SnapshotChunk>(content)) {
      fail(Status::corrupt, "a message of ", bytes.size(), " bytes");
    }
    std::visit([&](auto& each) { on(from, std::move(each)); }, content);
  } catch (const Error& error) {
    if (error.status() == Status::memory) throw;
    links_.to(from).give_up();  // bytes that no process of a group sends
  }
}

void LocalNode::send(NodeId to, const Envelope& envelope) {
  links_.to(to).send(kEnvelope, pack(envelope));
}

void LocalNode::notice(NodeId other, Reach reach) {
  if (reach != Reach::alive) pending_joins_.erase(other);
  if (!have_left_.contains(other)) ballots_.notice(other, reach);
}

void LocalNode::settle() {
  leave_if_free();
  if (has_left_) return;
  miss_those_who_left();
  NodeIds others;
  for (const auto& [other, link] : links_.all()) others.insert(other);
  const double now = in_seconds(Clock::now());
  do proposal_due_ = ballots_.tick(now, links_.patience().count(), others);
  while (proposal_due_ && *proposal_due_ <= now);
  follow_view();
  for (Ballots::Outgoing& each : ballots_.take_outgoing()) send(each.to, {group(), std::move(each.message)});
  if (revocation_ && (ballots_.is_ending() || ballots_.is_out())) revocation_->revoke(why_ending());
}

Clock::time_point LocalNode::due() const noexcept {
  if (!proposal_due_) return Clock::time_point::max();
  return Clock::time_point(std::chrono::ceil<Clock::duration>(Seconds(*proposal_due_)));
}

void LocalNode::describe_program(std::string program, std::size_t kept_bytes) {
  program_hash_ = fnv1a(program.data(), program.size());
  program_ = std::move(program);
  links_.begin_steps(kept_bytes);
}

// ---- Views ---------------------------------------------------------------------------------------------------------

void LocalNode::found(const Affiliation& affiliation, const Roster& founders, std::shared_ptr<Revocation> revocation) {
  links_.affiliate(affiliation);
  revocation_ = std::move(revocation);
  on(id(), founders);
  View first{.number = 1, .members = {}};
  for (const Address& founder : founders.members) first.members.push_back(founder.id);
  ballots_.hold(0);
  ballots_.receive(id(), Decided{first});
}

void LocalNode::follow_view() {
  const View& view = ballots_.view();
  if (view.number == followed_.number) return;
  if (view.number > 1) {
    if (revocation_) revocation_->revoke("the members have changed");
    revocation_ = std::make_shared<Revocation>();
  }
  links_.set_members(view.members);
  std::erase_if(gathered_, [&](const auto& each) { return each.second.back().view < view.number; });
  chunk_inbox_ = {};
  // A new view makes all transfers void.
  for (auto& [newcomer, pending] : pending_joins_) pending.outbox = {};
  for (const auto& [other, link] : links_.all()) links_.to(other).drop_waiting_long();
  known_members_ = NodeIds(view.members) - NodeIds({id()});
  for (const NodeId member : view.members) {
    // Newcomers of the same view may have yet to hear of each other.
    if (followed_.number > 0 && followed_.rank_of(member) < 0) send(member, {group(), roster()});
    pending_joins_.erase(member);
  }
  followed_ = view;
}

std::string LocalNode::name_of(NodeId member) const {
  const auto link = links_.all().find(member);
  const bool is_known = link != links_.all().end() && link->second.contact();
  return sentence("rank ", ballots_.view().rank_of(member),
                  is_known ? sentence(" (host ", printable(link->second.contact()->host), ")") : "");
}

std::string LocalNode::why_ending() const {
  const NodeIds lost = ballots_.lost() & NodeIds(ballots_.view().members);
  return lost.empty() ? "the members are changing" : name_of(*lost.begin()) + " is lost";
}

std::vector<Contact> LocalNode::contacts() {
  std::vector<Contact> all;
  for (const Address& member : roster().members) all.push_back(Contact::from_blob(member.contact));
  return all;
}

Roster LocalNode::roster() {
  Roster all;
  for (const NodeId member : ballots_.view().members) {
    const std::optional<Contact> contact = member == id() ? links_.self().contact : links_.to(member).contact();
    if (contact) all.members.push_back({member, contact->blob()});
  }
  return all;
}

void LocalNode::on(NodeId /*from*/, const Roster& roster) {
  for (const Address& member : roster.members) Contact::from_blob(member.contact);  // Throws before anything changes.
  introduce(roster);
  if (is_member()) return;  // A member knows the others by its view. The roster names that member, too.
  last_roster_ = roster;
  known_members_.clear();
  for (const Address& member : roster.members) known_members_.insert(member.id);
}

void LocalNode::introduce(const Roster& others) {
  for (const Address& other : others.members) {
    if (other.id == id() || !links_.has_room_for(other.id)) continue;
    links_.to(other.id).connections().introduce(Contact::from_blob(other.contact));
  }
}

Roster LocalNode::acquaintances() const {
  Roster all;
  for (const auto& [other, link] : links_.all()) {
    if (link.contact() && link.reach() != Reach::dead) all.members.push_back({other, link.contact()->blob()});
  }
  return all;
}

void LocalNode::contribute(const Gathered& mine) {
  const Blob bytes = pack(Envelope{group(), mine});
  for (const NodeId member : ballots_.view().members) {
    if (member != id()) links_.to(member).send(kEnvelope, bytes);
  }
  on(id(), mine);
}

void LocalNode::on(NodeId from, const Gathered& part) {
  if (ballots_.is_behind(from, part.view)) return;
  auto& [older, newer] = gathered_[from];
  older = std::exchange(newer, part);
}

const Blob* LocalNode::gathered(NodeId member, const Gathered& mine) const {
  const auto parts = gathered_.find(member);
  if (parts == gathered_.end()) return nullptr;
  for (const Gathered& part : parts->second) {
    if (part.view == mine.view && part.exchange == mine.exchange) return &part.bytes;
  }
  return nullptr;
}

// ---- Farewells -----------------------------------------------------------------------------------------------------

void LocalNode::reach(const StepProgress& progress) {
  progress_ = progress;
  if (!left_.empty()) settle();
}

void LocalNode::leave_if_free() {
  if (is_leaving_ && (!is_member() || ballots_.first_view_without_vote() == ballots_.view().number)) leave();
}

void LocalNode::leave() {
  if (std::exchange(has_left_, true)) return;
  proposal_due_.reset();
  for (Ballots::Outgoing& each : ballots_.take_outgoing()) send(each.to, {group(), std::move(each.message)});
  // A step that has not ended will not end with this member.
  const StepProgress made{ballots_.step(), progress_.step == ballots_.step() ? progress_.calls : 0};
  const Leave leave{ballots_.view().number,
                    {made.step, std::min(made.calls, StepProgress::kAtEnd - 1)},
                    is_leaving_ ? std::optional(ballots_.first_view_without_vote()) : std::nullopt};
  for (const auto& [other, link] : links_.all()) send(other, {group(), leave});
}

void LocalNode::on(NodeId from, const Leave& leave) {
  have_left_.insert(from);
  left_.insert_or_assign(from, leave.progress);
  ballots_.learn_finished(leave.view, leave.progress.step);
  if (leave.excused_from) ballots_.excuse(from, *leave.excused_from);
}

/// At the end of a training all leave at the same position, one after the other: that must end nobody's last call.
void LocalNode::miss_those_who_left() {
  std::erase_if(left_, [this](const auto& each) {
    const auto& [other, progress] = each;
    const bool is_missed = progress < progress_ || ballots_.view().rank_of(other) < 0 || ballots_.wants_change();
    if (is_missed) ballots_.notice(other, Reach::dead);
    return is_missed;
  });
}

void LocalNode::expect_group() const {
  if (!known_members_.empty() && (known_members_ - have_left_).empty()) {
    fail(Status::peer, "all members have ended before this process could join them");
  }
}

// ---- Newcomers -----------------------------------------------------------------------------------------------------

void LocalNode::ask_to_join(JoinRequest request) {
  request.program = program_hash_;
  ballots_.hold(request.holds ? request.step : std::nullopt);
  if (ballots_.view().number > 0) return;
  request.unreached = unreached();
  for (const auto& [other, link] : links_.all()) send(other, {group(), request});
}

void LocalNode::on(NodeId from, const JoinRequest& request) {
  const View& view = ballots_.view();
  if (!is_member() || program_.empty() || view.rank_of(from) >= 0 || links_.to(from).reach() != Reach::alive) return;
  if (request.program != program_hash_)
    return send(from, {group(), Refusal{program_.substr(0, ControlLink::kLongestFrame / 2)}});
  PendingJoin& pending = pending_joins_[from];
  if (pending.view != view.number) {
    send(from, {group(), roster()});
    pending.referred.clear();
  }
  pending.request = request;
  pending.asked = Clock::now();
  pending.view = view.number;
  refer(from, pending);
  send_due_chunks(from, pending);
  if (links_.data().reach(from) && view.members.size() < kMostMembers)
    ballots_.add_pending(from, request.holds ? request.step : std::nullopt);
}

/// Newcomers may enter the same view, so the first member lets them connect to each other.
void LocalNode::refer(NodeId newcomer, PendingJoin& pending) {
  const std::optional<Contact>& contact = links_.to(newcomer).contact();
  if (!contact) return;
  NodeIds callers = pending.request.unreached & known_members_;
  for (const auto& [other, its] : pending_joins_) {
    if (other != newcomer && ballots_.view().members.front() == id()) callers.insert(other);
  }
  for (const NodeId caller : callers - pending.referred) send(caller, {group(), Referral{{newcomer, contact->blob()}}});
  pending.referred = pending.referred | callers;
}

NodeIds LocalNode::unreached() const {
  NodeIds members = known_members_;
  for (const auto& [other, link] : links_.all()) {
    if (link.reach() == Reach::alive) members.erase(other);
  }
  return members;
}

std::string LocalNode::missing_link() const {
  const NodeIds missing = unreached();
  if (missing == known_members_) return "";  // The whole group may have ended.
  for (const Address& member : last_roster_.members) {
    if (!missing.contains(member.id)) continue;
    const Contact contact = Contact::from_blob(member.contact);
    return sentence("this process at ", links_.self().contact.addresses_text(), " and the member on host ",
                    printable(contact.host), " at ", contact.addresses_text(), " do not reach each other. ",
                    kCureForNoRoute);
  }
  return "";
}

std::string LocalNode::obstacle() const {
  for (const auto& [other, link] : links_.all()) {
    const std::string answers = links_.data().obstacle(other);
    if (answers.empty() || !known_members_.contains(other)) continue;
    return sentence("this process cannot connect to the member on host ", printable(link.contact()->host),
                    " for data (", answers, "), nor that member to this process");
  }
  return "";
}

void LocalNode::on(NodeId /*from*/, const Refusal& refusal) {
  refusal_ = difference(refusal.program, program_);
}

void LocalNode::turn_away_silent(Seconds longest) {
  for (const NodeId newcomer : NodeIds(ballots_.admitted())) {
    const auto pending = pending_joins_.find(newcomer);
    if (pending == pending_joins_.end() || Clock::now() - pending->second.asked > longest) ballots_.turn_away(newcomer);
  }
}

// ---- Shares --------------------------------------------------------------------------------------------------------

void LocalNode::send_chunk(const NodeIds& newcomers, const PackedChunk& chunk) {
  if (chunk.transfer.view != ballots_.view().number) return;
  for (auto& [newcomer, pending] : pending_joins_) {
    if (!newcomers.contains(newcomer)) continue;
    if (chunk.is_of_state()) links_.to(newcomer).drop_waiting_long();
    pending.outbox.add(chunk);
    send_due_chunks(newcomer, pending);
  }
}

void LocalNode::send_due_chunks(NodeId newcomer, PendingJoin& pending) {
  while (auto envelope = pending.outbox.take_due(pending.request)) links_.to(newcomer).send_long(kEnvelope, envelope);
}

void LocalNode::on(NodeId /*from*/, SnapshotChunk chunk) {
  if (ballots_.view().number == 0) chunk_inbox_.add(std::move(chunk), links_.self().kept_bytes);
}

std::uint64_t LocalNode::bytes_taken_in() const noexcept {
  std::uint64_t bytes = 0;
  for (const auto& [other, link] : links_.all()) bytes += link.long_bytes();
  return bytes;
}

}  // namespace gossamer::group
