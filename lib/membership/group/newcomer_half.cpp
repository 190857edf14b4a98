#include "lib/membership/group/newcomer_half.hpp"

namespace gossamer::group {
namespace {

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

void NewcomerHalf::ask_to_join(JoinRequest request) {
  if (!refusal_.empty()) fail(Status::mismatch, "this process cannot join: ", refusal_);
  request.program = node_.program_hash;
  node_.ballots.hold(request.holds ? request.step : std::nullopt);
  if (node_.ballots.view().number > 0) return;
  request.unreached = unreached();
  for (const auto& [other, link] : node_.links.all()) node_.send(other, request);
}

void NewcomerHalf::on(NodeId /*from*/, const Refusal& refusal) {
  refusal_ = difference(refusal.program, node_.program);
}

void NewcomerHalf::on(NodeId /*from*/, const Roster& roster) {
  node_.introduce(roster);
  if (node_.is_member()) return;  // A member knows the others by its view. The roster names that member, too.
  last_roster_ = roster;
  known_members_.clear();
  for (const Address& member : roster.members) known_members_.insert(member.id);
}

void NewcomerHalf::on(NodeId /*from*/, SnapshotChunk chunk) {
  if (node_.ballots.view().number == 0) inbox_.add(std::move(chunk), node_.links.self().kept_bytes);
}

std::uint64_t NewcomerHalf::bytes_taken_in() const noexcept {
  std::uint64_t bytes = 0;
  for (const auto& [other, link] : node_.links.all()) bytes += link.long_bytes();
  return bytes;
}

std::uint64_t NewcomerHalf::bytes_to_come() const noexcept {
  std::uint64_t bytes = 0;
  for (const auto& [other, link] : node_.links.all()) {
    if (link.reach() == Reach::alive) bytes += link.long_bytes_to_come();
  }
  return bytes;
}

void NewcomerHalf::follow_view() {
  inbox_ = {};
  known_members_ = NodeIds(node_.ballots.view().members) - NodeIds({node_.id()});
}

NodeIds NewcomerHalf::unreached() const {
  NodeIds members = known_members_;
  for (const auto& [other, link] : node_.links.all()) {
    if (link.reach() == Reach::alive) members.erase(other);
  }
  return members;
}

std::string NewcomerHalf::missing_link() const {
  if (std::string hole = node_.links.black_hole(); !hole.empty()) return hole;
  const NodeIds missing = unreached();
  if (missing == known_members_) return "";  // The whole group may have ended.
  for (const Address& member : last_roster_.members) {
    if (!missing.contains(member.id)) continue;
    const Contact contact = Contact::from_blob(member.contact);
    return sentence("this process at ", node_.links.self().contact.addresses_text(), " and the member on host ",
                    printable(contact.host), " at ", contact.addresses_text(), " do not reach each other. ",
                    kCureForNoRoute);
  }
  return "";
}

std::string NewcomerHalf::obstacle() const {
  for (const auto& [other, link] : node_.links.all()) {
    const std::string answers = node_.links.data().obstacle(other);
    if (answers.empty() || !known_members_.contains(other)) continue;
    return sentence("this process cannot connect to the member on host ", printable(link.contact()->host),
                    " for data (", answers, "), nor that member to this process");
  }
  return "";
}

}  // namespace gossamer::group
