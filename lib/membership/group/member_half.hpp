#pragma once

#include <array>

#include "lib/bootstrap/revocation.hpp"
#include "lib/membership/group/chunk_outbox.hpp"
#include "lib/membership/group/node_core.hpp"

namespace gossamer::group {

/// What the group has agreed on, at one moment. Ballots describes the fields.
struct GroupStatus {
  View view;
  int rank;
  std::uint64_t step;
  bool is_out;
  bool is_changing;
  NodeIds invited;
  NodeIds admitted;
};

/// What a LocalNode does as a member: it ends steps, enters views, and serves newcomers.
class MemberHalf {
 public:
  explicit MemberHalf(NodeCore& node) noexcept : node_(node) {}

  // ---- Steps -------------------------------------------------------------------------------------------------------

  [[nodiscard]] GroupStatus status() const;
  /// Whether this is the number of the present view, and the next sums are made in that view.
  [[nodiscard]] bool sums_in(std::uint64_t view) const noexcept {
    return node_.ballots.view().number == view && !node_.ballots.is_changing();
  }
  /// Whether the step or the view of `then` has ended, or this member has been left out.
  [[nodiscard]] bool is_past(const GroupStatus& then) const noexcept;
  /// Whether the step of `then` can still be committed in that view.
  [[nodiscard]] bool can_commit(const GroupStatus& then) const noexcept {
    return !is_past(then) && !node_.ballots.is_ending();
  }
  /// This member has all sums of the step. `ready`: see CommitVote.
  void vote_to_commit(const NodeIds& ready) { node_.ballots.vote_to_commit(ready); }
  /// Names a member whose CommitVote is missing. There must be one.
  [[nodiscard]] std::string missing_voter() const { return name_of(*node_.ballots.missing_votes().begin()); }

  // ---- Views -------------------------------------------------------------------------------------------------------

  /// Enters the first view.
  void found(const Affiliation& affiliation, const Roster& founders, std::shared_ptr<Revocation> revocation);
  /// The view with this number can make no sums. Does nothing if that view has ended.
  void give_up_view(std::uint64_t view);
  /// Whether a vote on the next view is due or under way.
  [[nodiscard]] bool wants_change() const { return node_.ballots.wants_change(); }
  /// The members of the present view that this member has lost.
  [[nodiscard]] NodeIds lost() const { return node_.ballots.lost() & NodeIds(node_.ballots.view().members); }
  /// It ends the present view's team when the view ends.
  [[nodiscard]] const std::shared_ptr<Revocation>& revocation() const noexcept { return revocation_; }
  /// The members' contacts in rank order, as far as they are known.
  [[nodiscard]] std::vector<Contact> contacts() const;
  /// Returns words like "rank 3 (host node4)", by the present view.
  [[nodiscard]] std::string name_of(NodeId member) const;
  /// Returns the host of this node or another node, or an empty text if it is not known.
  [[nodiscard]] std::string host_of(NodeId id) const;
  /// Sends this member's part of an exchange to all of the view.
  void contribute(const Gathered& mine);
  /// Returns the member's part of the same exchange, or null if that part has not come.
  [[nodiscard]] const Blob* gathered(NodeId member, const Gathered& mine) const;

  // ---- Newcomers ---------------------------------------------------------------------------------------------------

  /// The last requests of the newcomers to which this member has a data connection.
  [[nodiscard]] std::map<NodeId, JoinRequest> join_requests() const;
  /// Turns away the newcomers whose last request is older than `longest`.
  void turn_away_silent(Seconds longest);
  /// Skips the newcomers that have been lost, since their transfers are void.
  void send_chunk(const NodeIds& newcomers, const PackedChunk& chunk);

 private:
  friend class LocalNode;

  struct PendingJoin {
    JoinRequest request;
    Clock::time_point asked;
    std::uint64_t view = 0;  // The newcomer has the roster of this view.
    NodeIds referred{};      // This member has asked these nodes to call the newcomer.
    ChunkOutbox outbox{};
  };

  void on(NodeId from, const JoinRequest& request);
  void on(NodeId from, const Gathered& part);
  bool follow_view();
  void revoke_ending_view() const;
  void refer(NodeId newcomer, PendingJoin& pending) const;
  void send_due_chunks(NodeId newcomer, PendingJoin& pending) const;
  [[nodiscard]] Roster roster() const;

  NodeCore& node_;
  View followed_;                                       // After LocalNode::settle() this is the view of the ballots.
  std::shared_ptr<Revocation> revocation_;              // It belongs to followed_.
  std::map<NodeId, std::array<Gathered, 2>> gathered_;  // A member is at most one exchange ahead.
  std::map<NodeId, PendingJoin> pending_joins_;         // None of these nodes is lost, or a member of followed_.
};

}  // namespace gossamer::group
