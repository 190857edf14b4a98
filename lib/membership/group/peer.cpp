#include "lib/membership/group/peer.hpp"

#include "base/philox.hpp"

namespace gossamer::group {
namespace {

constexpr std::uint32_t kEnvelope = Line::kFirstKind;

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

void Peer::serve(const std::vector<Lines::Event>& events) {
  for (const Lines::Event& event : events) {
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

void Peer::receive(Name from, Bytes bytes) {
  try {
    auto [of_group, content] = unpack<Envelope>(bytes);
    if (of_group != group() || of_group == 0) return;
    if (bytes.size() > Line::kLongestFrame && !std::holds_alternative<Share>(content)) {
      fail(Status::corrupt, "a message of ", bytes.size(), " bytes");
    }
    std::visit([&](auto& each) { on(from, std::move(each)); }, content);
  } catch (const Error& error) {
    if (error.status() == Status::memory) throw;
    lines_.to(from).give_up();  // bytes that no process of a group sends
  }
}

void Peer::send(Name to, const Envelope& envelope) {
  lines_.to(to).send(kEnvelope, pack(envelope));
}

void Peer::notice(Name other, Reach reach) {
  if (reach != Reach::alive) pending_joins_.erase(other);
  if (!said_farewell_.contains(other)) ballots_.notice(other, reach);
}

void Peer::settle() {
  leave_if_free();
  if (has_left_) return;
  miss_those_who_left();
  Names others;
  for (const auto& [other, line] : lines_.all()) others.insert(other);
  const double now = in_seconds(Clock::now());
  do proposal_due_ = ballots_.tick(now, lines_.patience().count(), others);
  while (proposal_due_ && *proposal_due_ <= now);
  follow_view();
  for (Ballots::Outgoing& each : ballots_.take_outgoing()) send(each.to, {group(), std::move(each.message)});
  if (alarm_ && (ballots_.is_ending() || ballots_.is_out())) alarm_->raise(why_ending());
}

Clock::time_point Peer::due() const noexcept {
  if (!proposal_due_) return Clock::time_point::max();
  return Clock::time_point(std::chrono::ceil<Clock::duration>(Seconds(*proposal_due_)));
}

void Peer::describe_program(std::string program, std::size_t kept_bytes) {
  program_hash_ = fnv1a(program.data(), program.size());
  program_ = std::move(program);
  lines_.begin_steps(kept_bytes);
}

// ---- Views ---------------------------------------------------------------------------------------------------------

void Peer::found(const Affiliation& affiliation, const Roster& founders, std::shared_ptr<Alarm> alarm) {
  lines_.affiliate(affiliation);
  alarm_ = std::move(alarm);
  on(name(), founders);
  View first{.number = 1, .members = {}};
  for (const Address& founder : founders.members) first.members.push_back(founder.name);
  ballots_.hold(0);
  ballots_.receive(name(), Decided{first});
}

void Peer::follow_view() {
  const View& view = ballots_.view();
  if (view.number == followed_.number) return;
  if (view.number > 1) {
    if (alarm_) alarm_->raise("the members have changed");
    alarm_ = std::make_shared<Alarm>();
  }
  lines_.set_members(view.members);
  std::erase_if(gathered_, [&](const auto& each) { return each.second.back().view < view.number; });
  share_inbox_ = {};
  // A new view makes all transfers void.
  for (auto& [newcomer, pending] : pending_joins_) pending.outbox = {};
  for (const auto& [other, line] : lines_.all()) lines_.to(other).drop_waiting_long();
  known_members_ = Names(view.members) - Names({name()});
  for (const Name member : view.members) {
    // Newcomers of the same view may have yet to hear of each other.
    if (followed_.number > 0 && followed_.rank_of(member) < 0) send(member, {group(), roster()});
    pending_joins_.erase(member);
  }
  followed_ = view;
}

std::string Peer::name_of(Name member) const {
  const auto line = lines_.all().find(member);
  const bool is_known = line != lines_.all().end() && line->second.contact();
  return sentence("rank ", ballots_.view().rank_of(member),
                  is_known ? sentence(" (host ", printable(line->second.contact()->host), ")") : "");
}

std::string Peer::why_ending() const {
  const Names lost = ballots_.lost() & Names(ballots_.view().members);
  return lost.empty() ? "the members are changing" : name_of(*lost.begin()) + " is lost";
}

std::vector<Contact> Peer::contacts() {
  std::vector<Contact> all;
  for (const Address& member : roster().members) all.push_back(Contact::from_blob(member.contact));
  return all;
}

Roster Peer::roster() {
  Roster all;
  for (const Name member : ballots_.view().members) {
    const std::optional<Contact> contact = member == name() ? lines_.self().contact : lines_.to(member).contact();
    if (contact) all.members.push_back({member, contact->blob()});
  }
  return all;
}

void Peer::on(Name /*from*/, const Roster& roster) {
  for (const Address& member : roster.members) Contact::from_blob(member.contact);  // Throws before anything changes.
  introduce(roster);
  if (is_member()) return;  // A member knows the others by its view. The roster names that member, too.
  last_roster_ = roster;
  known_members_.clear();
  for (const Address& member : roster.members) known_members_.insert(member.name);
}

void Peer::introduce(const Roster& others) {
  for (const Address& other : others.members) {
    if (other.name == name() || !lines_.has_room_for(other.name)) continue;
    lines_.to(other.name).introduce(Contact::from_blob(other.contact));
  }
}

Roster Peer::acquaintances() const {
  Roster all;
  for (const auto& [other, line] : lines_.all()) {
    if (line.contact() && line.reach() != Reach::dead) all.members.push_back({other, line.contact()->blob()});
  }
  return all;
}

void Peer::contribute(const Gathered& mine) {
  const Blob bytes = pack(Envelope{group(), mine});
  for (const Name member : ballots_.view().members) {
    if (member != name()) lines_.to(member).send(kEnvelope, bytes);
  }
  on(name(), mine);
}

void Peer::on(Name from, const Gathered& part) {
  if (ballots_.is_behind(from, part.view)) return;
  auto& [older, newer] = gathered_[from];
  older = std::exchange(newer, part);
}

const Blob* Peer::gathered(Name member, const Gathered& mine) const {
  const auto parts = gathered_.find(member);
  if (parts == gathered_.end()) return nullptr;
  for (const Gathered& part : parts->second) {
    if (part.view == mine.view && part.exchange == mine.exchange) return &part.bytes;
  }
  return nullptr;
}

// ---- Farewells -----------------------------------------------------------------------------------------------------

void Peer::reach(const Position& position) {
  position_ = position;
  if (!left_.empty()) settle();
}

void Peer::leave_if_free() {
  if (is_leaving_ && (!is_member() || ballots_.first_view_without_vote() == ballots_.view().number)) leave();
}

void Peer::leave() {
  if (std::exchange(has_left_, true)) return;
  proposal_due_.reset();
  for (Ballots::Outgoing& each : ballots_.take_outgoing()) send(each.to, {group(), std::move(each.message)});
  // A step that has not ended will not end with this member.
  const Position made{ballots_.step(), position_.step == ballots_.step() ? position_.calls : 0};
  const Farewell farewell{ballots_.view().number,
                          {made.step, std::min(made.calls, Position::kAtEnd - 1)},
                          is_leaving_ ? std::optional(ballots_.first_view_without_vote()) : std::nullopt};
  for (const auto& [other, line] : lines_.all()) send(other, {group(), farewell});
}

void Peer::on(Name from, const Farewell& farewell) {
  said_farewell_.insert(from);
  left_.insert_or_assign(from, farewell.position);
  ballots_.learn_finished(farewell.view, farewell.position.step);
  if (farewell.excused_from) ballots_.excuse(from, *farewell.excused_from);
}

/// At the end of a training all leave at the same position, one after the other: that must end nobody's last call.
void Peer::miss_those_who_left() {
  std::erase_if(left_, [this](const auto& each) {
    const auto& [other, position] = each;
    const bool is_missed = position < position_ || ballots_.view().rank_of(other) < 0 || ballots_.wants_change();
    if (is_missed) ballots_.notice(other, Reach::dead);
    return is_missed;
  });
}

void Peer::expect_group() const {
  if (!known_members_.empty() && (known_members_ - said_farewell_).empty()) {
    fail(Status::peer, "all members have ended before this process could join them");
  }
}

// ---- Newcomers -----------------------------------------------------------------------------------------------------

void Peer::ask_to_join(JoinRequest request) {
  request.program = program_hash_;
  ballots_.hold(request.holds ? request.step : std::nullopt);
  if (ballots_.view().number > 0) return;
  request.unreached = unreached();
  for (const auto& [other, line] : lines_.all()) send(other, {group(), request});
}

void Peer::on(Name from, const JoinRequest& request) {
  const View& view = ballots_.view();
  if (!is_member() || program_.empty() || view.rank_of(from) >= 0 || lines_.to(from).reach() != Reach::alive) return;
  if (request.program != program_hash_)
    return send(from, {group(), Refusal{program_.substr(0, Line::kLongestFrame / 2)}});
  PendingJoin& pending = pending_joins_[from];
  if (pending.view != view.number) {
    send(from, {group(), roster()});
    pending.referred.clear();
  }
  pending.request = request;
  pending.asked = Clock::now();
  pending.view = view.number;
  refer(from, pending);
  send_due_shares(from, pending);
  if (lines_.data().reach(from) && view.members.size() < kMostMembers)
    ballots_.add_pending(from, request.holds ? request.step : std::nullopt);
}

/// Newcomers may enter the same view, so the first member lets them connect to each other.
void Peer::refer(Name newcomer, PendingJoin& pending) {
  const std::optional<Contact>& contact = lines_.to(newcomer).contact();
  if (!contact) return;
  Names callers = pending.request.unreached & known_members_;
  for (const auto& [other, its] : pending_joins_) {
    if (other != newcomer && ballots_.view().members.front() == name()) callers.insert(other);
  }
  for (const Name caller : callers - pending.referred) send(caller, {group(), Referral{{newcomer, contact->blob()}}});
  pending.referred = pending.referred | callers;
}

Names Peer::unreached() const {
  Names members = known_members_;
  for (const auto& [other, line] : lines_.all()) {
    if (line.reach() == Reach::alive) members.erase(other);
  }
  return members;
}

std::string Peer::missing_line() const {
  const Names missing = unreached();
  if (missing == known_members_) return "";  // The whole group may have ended.
  for (const Address& member : last_roster_.members) {
    if (!missing.contains(member.name)) continue;
    const Contact contact = Contact::from_blob(member.contact);
    return sentence("this process at ", lines_.self().contact.addresses_text(), " and the member on host ",
                    printable(contact.host), " at ", contact.addresses_text(), " do not reach each other. ",
                    kCureForNoRoute);
  }
  return "";
}

std::string Peer::obstacle() const {
  for (const auto& [other, line] : lines_.all()) {
    const std::string answers = lines_.data().obstacle(other);
    if (answers.empty() || !known_members_.contains(other)) continue;
    return sentence("this process cannot connect to the member on host ", printable(line.contact()->host),
                    " for data (", answers, "), nor that member to this process");
  }
  return "";
}

void Peer::on(Name /*from*/, const Refusal& refusal) {
  refusal_ = difference(refusal.program, program_);
}

void Peer::turn_away_silent(Seconds longest) {
  for (const Name newcomer : Names(ballots_.admitted())) {
    const auto pending = pending_joins_.find(newcomer);
    if (pending == pending_joins_.end() || Clock::now() - pending->second.asked > longest) ballots_.turn_away(newcomer);
  }
}

// ---- Shares --------------------------------------------------------------------------------------------------------

void Peer::send_share(const Names& newcomers, const PackedShare& share) {
  if (share.transfer.view != ballots_.view().number) return;
  for (auto& [newcomer, pending] : pending_joins_) {
    if (!newcomers.contains(newcomer)) continue;
    if (share.is_of_state()) lines_.to(newcomer).drop_waiting_long();
    pending.outbox.add(share);
    send_due_shares(newcomer, pending);
  }
}

void Peer::send_due_shares(Name newcomer, PendingJoin& pending) {
  while (auto envelope = pending.outbox.take_due(pending.request)) lines_.to(newcomer).send_long(kEnvelope, envelope);
}

void Peer::on(Name /*from*/, Share share) {
  if (ballots_.view().number == 0) share_inbox_.add(std::move(share), lines_.self().kept_bytes);
}

std::uint64_t Peer::bytes_taken_in() const noexcept {
  std::uint64_t bytes = 0;
  for (const auto& [other, line] : lines_.all()) bytes += line.long_bytes();
  return bytes;
}

}  // namespace gossamer::group
