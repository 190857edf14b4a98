#pragma once

#include "lib/membership/group/member_half.hpp"
#include "lib/membership/group/newcomer_half.hpp"

namespace gossamer::group {

/// What a node knows of another node that takes no part any more.
enum class Absence { silent, died, left };

/// This process in the group, under one id: as a newcomer, as a member, and until it is left out. The node passes the
/// messages of its ControlLinks to its Ballots and to its two halves. For one thread at a time, see NodeThread. After
/// any change settle() is due. No function blocks.
class LocalNode {
 public:
  /// A process takes this from its last node to its next.
  struct Acquaintances {
    Affiliation affiliation;
    Roster nodes;
  };

  /// `links` must outlive the node.
  explicit LocalNode(ControlLinks& links) : node_{links} {}
  LocalNode(LocalNode&&) = delete;

  [[nodiscard]] MemberHalf& member() noexcept { return member_; }
  [[nodiscard]] NewcomerHalf& newcomer() noexcept { return newcomer_; }
  [[nodiscard]] ControlLinks& links() const noexcept { return node_.links; }
  [[nodiscard]] NodeId id() const noexcept { return node_.id(); }
  [[nodiscard]] std::uint64_t group() const noexcept { return node_.group(); }
  [[nodiscard]] bool is_member() const noexcept { return node_.is_member(); }
  /// Whether this process can take part only under a new id.
  [[nodiscard]] bool is_out() const noexcept { return node_.ballots.is_out() || newcomer_.inbox_.has_overflowed(); }
  /// See Ballots::is_dropped().
  [[nodiscard]] bool is_dropped() const noexcept { return node_.ballots.is_dropped(); }

  /// Takes what ControlLinks::serve() has returned.
  void serve(const std::vector<ControlLinks::Event>& events);
  /// Takes an Envelope, as serve() does. Bytes that no process of a group sends make the sender count as lost.
  /// Throws `memory` if a newcomer gets more than it can keep.
  void receive(NodeId from, Bytes bytes);
  /// Sends what is to be sent, and proposes a view if that is due.
  void settle();
  /// When serve() is due at the latest.
  [[nodiscard]] Clock::time_point due() const noexcept;

  /// `program` says what all members must have alike, with a line for each fact. No JoinRequest is heard before.
  void describe_program(std::string program, std::size_t kept_bytes);
  /// Returns the nodes that may live. Throws like expect_group().
  [[nodiscard]] Acquaintances acquaintances() const;
  void introduce(const Acquaintances& known) const;
  /// Throws `peer` if all known members have left.
  void expect_group() const;

  [[nodiscard]] Absence absence_of(NodeId other) const noexcept {
    if (were_left_out_.contains(other)) return Absence::silent;
    if (have_left_.contains(other)) return Absence::left;
    return have_died_.contains(other) ? Absence::died : Absence::silent;
  }

  /// These two functions return what has happened since the last call: see SeedProber and ControlLinks.
  [[nodiscard]] auto take_other_groups() const noexcept { return node_.links.prober().take_other_groups(); }
  [[nodiscard]] auto take_stalled_hosts() const noexcept { return node_.links.take_stalled_hosts(); }

  /// A member that has left is missed only when this member has come further, and all members have begun this step.
  void note_progress(const StepProgress& progress);
  /// Sends a Leave to all. They take this node for dead, so it hears and decides nothing from then on.
  void leave();
  /// Like leave(), as soon as the vote has ended in which this node takes part. Later votes do not need this node.
  void leave_in_order() noexcept { is_leaving_ = true; }
  [[nodiscard]] bool has_left(NodeId other) const { return have_left_.contains(other); }
  [[nodiscard]] bool is_about_to_leave() const noexcept { return is_leaving_ && !has_left_; }

 private:
  void on(NodeId from, const Message& message) { node_.ballots.receive(from, message); }
  void on(NodeId from, const JoinRequest& request) { member_.on(from, request); }
  void on(NodeId from, const Gathered& part) { member_.on(from, part); }
  void on(NodeId from, const Refusal& refusal) { newcomer_.on(from, refusal); }
  void on(NodeId from, const Roster& roster) { newcomer_.on(from, roster); }
  void on(NodeId from, SnapshotChunk chunk) { newcomer_.on(from, std::move(chunk)); }
  void on(NodeId /*from*/, const Referral& referral) const { node_.introduce({{referral.newcomer}}); }
  void on(NodeId from, const Leave& leave);
  void on(NodeId from, const Begun& begun);
  void notice(NodeId other, Reach reach);
  void send_ballots();
  void leave_if_free();
  void miss_those_who_left();
  void tell_of_step();
  [[nodiscard]] bool have_all_begun(std::uint64_t step) const;

  NodeCore node_;
  MemberHalf member_{node_};
  NewcomerHalf newcomer_{node_};
  std::optional<double> proposal_due_;  // It counts seconds of Clock.
  bool is_leaving_ = false;
  bool has_left_ = false;
  std::optional<StepProgress> progress_;   // It is empty before the first step.
  std::map<NodeId, std::uint64_t> begun_;  // These members, and this one, have said that they have begun that step.
  NodeIds have_left_;
  NodeIds were_left_out_;  // These nodes of have_left_ have gone because a view lacked them.
  NodeIds have_died_;
  std::map<NodeId, StepProgress> unmissed_;  // These nodes of have_left_ do not count as dead yet.
};

}  // namespace gossamer::group
