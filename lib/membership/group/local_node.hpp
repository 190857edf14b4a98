#pragma once

#include <array>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/bootstrap/revocation.hpp"
#include "lib/membership/group/chunk_inbox.hpp"
#include "lib/membership/group/chunk_outbox.hpp"
#include "lib/membership/group/control_links.hpp"

namespace gossamer::group {

/// This process in the group, under one id: as a newcomer, as a member, and until it is left out. Joins its
/// ControlLinks to its Ballots. For one thread at a time, see NodeThread. No function blocks.
class LocalNode {
 public:
  /// `control links` must outlive the node.
  explicit LocalNode(ControlLinks& links) : links_(links), ballots_(id()) {}

  [[nodiscard]] NodeId id() const noexcept { return links_.self().id; }
  [[nodiscard]] ControlLinks& links() const noexcept { return links_; }
  /// After a change, settle() is due.
  [[nodiscard]] Ballots& ballots() noexcept { return ballots_; }
  [[nodiscard]] bool is_member() const noexcept { return ballots_.view().number > 0 && !ballots_.is_out(); }
  /// Whether this process can take part only under a new id.
  [[nodiscard]] bool is_out() const noexcept { return ballots_.is_out() || chunk_inbox_.has_overflowed(); }

  /// Takes what ControlLinks::serve() has returned.
  void serve(const std::vector<ControlLinks::Event>& events);
  /// Takes an Envelope, as serve() does. Bytes that no process of a group sends make the sender count as lost.
  /// Throws `memory` if a newcomer gets more than it can keep.
  void receive(NodeId from, Bytes bytes);
  /// Sends what is to be sent, and proposes a view if that is due.
  void settle();
  /// When serve() is due at the latest.
  [[nodiscard]] Clock::time_point due() const noexcept;

  /// What all members must have alike, a line for each fact. Due when the steps begin: before, requests are not heard.
  void describe_program(std::string program, std::size_t kept_bytes);
  /// Says farewell to all. They take this process for dead, so it hears and decides nothing from then on.
  void leave();
  /// Like leave(), as soon as the vote has ended in which this process takes part. Later votes do not need this
  /// process.
  void leave_in_order() noexcept { is_leaving_ = true; }
  [[nodiscard]] bool is_leaving() const noexcept { return is_leaving_; }
  [[nodiscard]] bool has_left() const noexcept { return has_left_; }

  // ---- Members -----------------------------------------------------------------------------------------------------

  /// Enters the first view.
  void found(const Affiliation& affiliation, const Roster& founders, std::shared_ptr<Revocation> revocation);
  /// The revocation of the present view's team. It is raised when the view ends.
  [[nodiscard]] const std::shared_ptr<Revocation>& revocation() const noexcept { return revocation_; }
  /// A member that has sent a Leave is missed only when this one has come further.
  void reach(const StepProgress& progress);
  /// The members' contacts in rank order, as far as they are known.
  [[nodiscard]] std::vector<Contact> contacts();
  /// "rank 3 (host node4)", of the present view.
  [[nodiscard]] std::string name_of(NodeId member) const;
  /// Sends this member's part of an exchange to all of the view.
  void contribute(const Gathered& mine);
  /// Returns the member's part of the same exchange, or null if that part has not come.
  [[nodiscard]] const Blob* gathered(NodeId member, const Gathered& mine) const;

  struct PendingJoin {
    JoinRequest request;
    Clock::time_point asked;
    std::uint64_t view = 0;  ///< whose roster it has
    NodeIds referred{};      ///< the processes that this member has asked to call the newcomer
    ChunkOutbox outbox{};
  };
  /// The newcomers that have asked to join.
  [[nodiscard]] const std::map<NodeId, PendingJoin>& pending_joins() const noexcept { return pending_joins_; }
  /// Turns away the newcomers whose last request is older than `longest`.
  void turn_away_silent(Seconds longest);
  /// Skips the newcomers that have been lost, since their transfers are void.
  void send_chunk(const NodeIds& newcomers, const PackedChunk& chunk);
  [[nodiscard]] std::uint64_t group() const noexcept { return links_.self().affiliation.group; }

  // ---- Newcomers ---------------------------------------------------------------------------------------------------

  /// The processes that this one knows and that may live.
  [[nodiscard]] Roster acquaintances() const;
  void introduce(const Roster& others);
  /// Asks all processes that this one knows. The caller sets only `step`, `holds` and `can_follow`.
  void ask_to_join(JoinRequest request);
  /// Names a member to which this process has a control link but gets no data connection; empty if there is none.
  [[nodiscard]] std::string obstacle() const;
  /// Names a known member to which this process has no control link, with the addresses of both; empty if there is
  /// none.
  [[nodiscard]] std::string missing_link() const;
  [[nodiscard]] ChunkInbox& chunk_inbox() noexcept { return chunk_inbox_; }
  /// Bytes of chunks that have come, also of unfinished ones.
  [[nodiscard]] std::uint64_t bytes_taken_in() const noexcept;
  /// How this program differs from the members'; empty unless one has said so.
  [[nodiscard]] const std::string& refusal() const noexcept { return refusal_; }
  /// Throws `peer` if all known_members() have sent a Leave.
  void expect_group() const;
  /// The other members, by the last roster or view.
  [[nodiscard]] const NodeIds& known_members() const noexcept { return known_members_; }

 private:
  void on(NodeId from, const Message& message) { ballots_.receive(from, message); }
  void on(NodeId from, const JoinRequest& request);
  void on(NodeId from, const Refusal& refusal);
  void on(NodeId from, const Roster& roster);
  void on(NodeId from, const Gathered& part);
  void on(NodeId from, const Leave& leave);
  void on(NodeId from, SnapshotChunk chunk);
  void on(NodeId /*from*/, const Referral& referral) { introduce({{referral.newcomer}}); }
  void refer(NodeId newcomer, PendingJoin& pending);
  void send_due_chunks(NodeId newcomer, PendingJoin& pending);
  [[nodiscard]] NodeIds unreached() const;
  void notice(NodeId other, Reach reach);
  void send(NodeId to, const Envelope& envelope);
  void leave_if_free();
  void miss_those_who_left();
  void follow_view();
  [[nodiscard]] Roster roster();
  [[nodiscard]] std::string why_ending() const;

  ControlLinks& links_;
  Ballots ballots_;
  std::optional<double> proposal_due_;  // seconds of Clock
  bool is_leaving_ = false;             // in order
  bool has_left_ = false;
  std::string program_;
  std::uint64_t program_hash_ = 0;

  View followed_;  // by revocation_ and the control links
  std::shared_ptr<Revocation> revocation_;
  StepProgress progress_;
  std::map<NodeId, StepProgress> left_;  // where members sent a Leave, until they count as missing
  NodeIds have_left_;
  std::map<NodeId, std::array<Gathered, 2>> gathered_;  // A member is at most one exchange ahead.
  std::map<NodeId, PendingJoin> pending_joins_;

  ChunkInbox chunk_inbox_;
  std::string refusal_;
  NodeIds known_members_;
  Roster last_roster_;
};

}  // namespace gossamer::group
