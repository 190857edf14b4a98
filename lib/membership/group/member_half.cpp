#include "lib/membership/group/member_half.hpp"

#include <cassert>

#include "base/descriptors.hpp"

namespace gossamer::group {

GroupStatus MemberHalf::status() const {
  const Ballots& ballots = node_.ballots;
  return {ballots.view(),        ballots.view().rank_of(node_.id()),
          ballots.step(),        ballots.is_out(),
          ballots.is_changing(), ballots.invited(),
          ballots.admitted()};
}

bool MemberHalf::is_past(const GroupStatus& then) const noexcept {
  const Ballots& ballots = node_.ballots;
  return ballots.step() > then.step || ballots.view().number != then.view.number || ballots.is_out();
}

// ---- Views ---------------------------------------------------------------------------------------------------------

void MemberHalf::found(const Affiliation& affiliation, const Roster& founders, std::shared_ptr<Revocation> revocation) {
  node_.links.affiliate(affiliation);
  revocation_ = std::move(revocation);
  node_.introduce(founders);
  View first{.number = 1, .members = {}};
  for (const Address& founder : founders.members) first.members.push_back(founder.id);
  node_.ballots.hold(0);
  node_.ballots.receive(node_.id(), Decided{first});
}

void MemberHalf::give_up_view(std::uint64_t view) {
  if (node_.ballots.view().number == view) node_.ballots.give_up_view();
}

/// Returns whether the ballots have entered a new view.
bool MemberHalf::follow_view() {
  const View& view = node_.ballots.view();
  if (view.number == followed_.number) return false;
  assert(view.number > followed_.number && view.rank_of(node_.id()) >= 0);
  if (view.number > 1) {
    if (revocation_) revocation_->revoke("the members have changed");
    reserve_standard_descriptors();
    revocation_ = std::make_shared<Revocation>();
  }
  node_.links.set_members(view.members);
  std::erase_if(gathered_, [&](const auto& each) { return each.second.back().view < view.number; });
  // A new view makes all transfers void.
  for (auto& [newcomer, pending] : pending_joins_) pending.outbox = {};
  for (const auto& [other, link] : node_.links.all()) node_.links.to(other).drop_waiting_long();
  for (const NodeId member : view.members) {
    // Newcomers of the same view may have yet to hear of each other.
    if (followed_.number > 0 && followed_.rank_of(member) < 0) node_.send(member, roster());
    pending_joins_.erase(member);
  }
  followed_ = view;
  return true;
}

void MemberHalf::revoke_ending_view() const {
  if (!revocation_ || (!node_.ballots.is_ending() && !node_.ballots.is_out())) return;
  const NodeIds members = lost();
  revocation_->revoke(members.empty() ? "the members are changing" : name_of(*members.begin()) + " is lost");
}

std::string MemberHalf::name_of(NodeId member) const {
  const std::string host = host_of(member);
  return sentence("rank ", node_.ballots.view().rank_of(member), host.empty() ? "" : " (host " + host + ")");
}

std::string MemberHalf::host_of(NodeId id) const {
  if (id == node_.id()) return printable(node_.links.self().contact.host);
  const auto link = node_.links.all().find(id);
  return link != node_.links.all().end() && link->second.contact() ? printable(link->second.contact()->host) : "";
}

std::vector<Contact> MemberHalf::contacts() const {
  std::vector<Contact> all;
  for (const Address& member : roster().members) all.push_back(Contact::from_blob(member.contact));
  return all;
}

Roster MemberHalf::roster() const {
  Roster all;
  for (const NodeId member : node_.ballots.view().members) {
    const std::optional<Contact> contact =
        member == node_.id() ? node_.links.self().contact : node_.links.to(member).contact();
    if (contact) all.members.push_back({member, contact->blob()});
  }
  return all;
}

void MemberHalf::contribute(const Gathered& mine) {
  const Blob bytes = pack(Envelope{node_.group(), mine});
  for (const NodeId member : node_.ballots.view().members) {
    if (member != node_.id()) node_.links.to(member).send(kEnvelope, bytes);
  }
  on(node_.id(), mine);
}

void MemberHalf::on(NodeId from, const Gathered& part) {
  if (node_.ballots.is_behind(from, part.view)) return;
  auto& [older, newer] = gathered_[from];
  older = std::exchange(newer, part);
}

const Blob* MemberHalf::gathered(NodeId member, const Gathered& mine) const {
  const auto parts = gathered_.find(member);
  if (parts == gathered_.end()) return nullptr;
  for (const Gathered& part : parts->second) {
    if (part.view == mine.view && part.exchange == mine.exchange) return &part.bytes;
  }
  return nullptr;
}

// ---- Newcomers -----------------------------------------------------------------------------------------------------

void MemberHalf::on(NodeId from, const JoinRequest& request) {
  const View& view = node_.ballots.view();
  if (!node_.is_member() || node_.program.empty() || view.rank_of(from) >= 0 ||
      node_.links.to(from).reach() != Reach::alive)
    return;
  if (request.program != node_.program_hash)
    return node_.send(from, Refusal{node_.program.substr(0, ControlLink::kLongestFrame / 2)});
  PendingJoin& pending = pending_joins_[from];
  if (pending.view != view.number) {
    node_.send(from, roster());
    pending.referred.clear();
  }
  pending.request = request;
  pending.asked = Clock::now();
  pending.view = view.number;
  refer(from, pending);
  send_due_chunks(from, pending);
  if (node_.links.data().reach(from) && view.members.size() < kMostMembers)
    node_.ballots.add_pending(from, request.holds ? request.step : std::nullopt);
}

/// Newcomers may enter the same view, so the first member lets them connect to each other.
void MemberHalf::refer(NodeId newcomer, PendingJoin& pending) const {
  const std::optional<Contact>& contact = node_.links.to(newcomer).contact();
  if (!contact) return;
  NodeIds callers = (pending.request.unreached & NodeIds(followed_.members)) - NodeIds({node_.id()});
  for (const auto& [other, its] : pending_joins_) {
    if (other != newcomer && node_.ballots.view().members.front() == node_.id()) callers.insert(other);
  }
  for (const NodeId caller : callers - pending.referred) node_.send(caller, Referral{{newcomer, contact->blob()}});
  pending.referred = pending.referred | callers;
}

std::map<NodeId, JoinRequest> MemberHalf::join_requests() const {
  std::map<NodeId, JoinRequest> requests;
  for (const auto& [newcomer, pending] : pending_joins_) {
    assert(followed_.rank_of(newcomer) < 0);
    if (node_.links.data().reach(newcomer)) requests.emplace(newcomer, pending.request);
  }
  return requests;
}

void MemberHalf::turn_away_silent(Seconds longest) {
  for (const NodeId newcomer : NodeIds(node_.ballots.admitted())) {
    const auto pending = pending_joins_.find(newcomer);
    if (pending == pending_joins_.end() || Clock::now() - pending->second.asked > longest)
      node_.ballots.turn_away(newcomer);
  }
}

void MemberHalf::send_chunk(const NodeIds& newcomers, const PackedChunk& chunk) {
  if (chunk.transfer.view != node_.ballots.view().number) return;
  for (auto& [newcomer, pending] : pending_joins_) {
    if (!newcomers.contains(newcomer)) continue;
    if (chunk.is_of_state()) node_.links.to(newcomer).drop_waiting_long();
    pending.outbox.add(chunk);
    send_due_chunks(newcomer, pending);
  }
}

void MemberHalf::send_due_chunks(NodeId newcomer, PendingJoin& pending) const {
  while (auto envelope = pending.outbox.take_due(pending.request))
    node_.links.to(newcomer).send_long(kEnvelope, envelope);
}

}  // namespace gossamer::group
