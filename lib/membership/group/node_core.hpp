#pragma once

#include "lib/membership/group/control_links.hpp"
#include "lib/membership/group/messages.hpp"

namespace gossamer::group {

/// Envelopes travel in frames of this kind.
constexpr std::uint32_t kEnvelope = ControlLink::kFirstKind;

/// What the two halves of a LocalNode share.
struct NodeCore {
  [[nodiscard]] NodeId id() const noexcept { return links.self().id; }
  [[nodiscard]] std::uint64_t group() const noexcept { return links.self().affiliation.group; }
  [[nodiscard]] bool is_member() const noexcept { return ballots.view().number > 0 && !ballots.is_out(); }

  void send(NodeId to, Envelope::Content content) const {
    links.to(to).send(kEnvelope, pack(Envelope{group(), std::move(content)}));
  }
  /// Begins to connect to these nodes. Throws `corrupt` before anything changes.
  void introduce(const Roster& others) const {
    for (const Address& other : others.members) Contact::from_blob(other.contact);
    for (const auto& [other, contact] : others.members) {
      if (other != id() && links.has_room_for(other))
        links.to(other).connections().introduce(Contact::from_blob(contact));
    }
  }

  ControlLinks& links;
  Ballots ballots{id()};
  std::string program{};  ///< See LocalNode::describe_program(). It is empty before the first step.
  std::uint64_t program_hash = 0;
};

}  // namespace gossamer::group
