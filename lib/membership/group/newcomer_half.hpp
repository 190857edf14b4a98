#pragma once

#include "lib/membership/group/chunk_inbox.hpp"
#include "lib/membership/group/node_core.hpp"

namespace gossamer::group {

/// What a LocalNode does before it is a member: it connects to the members, asks to join, and collects the snapshot.
class NewcomerHalf {
 public:
  explicit NewcomerHalf(NodeCore& node) noexcept : node_(node) {}

  /// Asks all nodes that this node knows. The caller sets only `step`, `holds` and `can_follow`. Throws `mismatch` if a
  /// member has refused this program.
  void ask_to_join(JoinRequest request);
  /// The program's memory is about to be overwritten. So this node enters no view before its next request.
  void withdraw_state() noexcept { node_.ballots.hold(std::nullopt); }
  [[nodiscard]] ChunkInbox& inbox() noexcept { return inbox_; }
  /// So many bytes of chunks have come, also of unfinished chunks.
  [[nodiscard]] std::uint64_t bytes_taken_in() const noexcept;
  /// The unfinished chunks lack so many bytes.
  [[nodiscard]] std::uint64_t bytes_to_come() const noexcept;

  /// The other members, by the last roster or view.
  [[nodiscard]] const NodeIds& known_members() const noexcept { return known_members_; }
  [[nodiscard]] bool reaches_all_members() const { return !known_members_.empty() && unreached().empty(); }
  /// Names a member to which this node has a control link but gets no data connection; empty if there is none.
  [[nodiscard]] std::string obstacle() const;
  /// Names a known member to which this node has no control link, with the addresses of both; empty if there is none.
  [[nodiscard]] std::string missing_link() const;

 private:
  friend class LocalNode;

  void on(NodeId from, const Refusal& refusal);
  void on(NodeId from, const Roster& roster);
  void on(NodeId from, SnapshotChunk chunk);
  void follow_view();
  [[nodiscard]] NodeIds unreached() const;

  NodeCore& node_;
  ChunkInbox inbox_;     // It is empty from the node's first view on.
  std::string refusal_;  // It says how this program differs from the members' program.
  NodeIds known_members_;
  Roster last_roster_;
};

}  // namespace gossamer::group
