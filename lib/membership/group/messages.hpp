#pragma once

#include "lib/membership/group/ballots.hpp"
#include "lib/membership/group/packing.hpp"

/// What the processes of a group say on their control links.
namespace gossamer::group {

/// Tells one transfer of the state from others.
struct TransferId {
  std::uint64_t view = 0;
  std::uint64_t step = 0;  ///< before which the members have copied their state

  friend bool operator==(const TransferId&, const TransferId&) = default;
  friend bool operator<(const TransferId& one, const TransferId& other) noexcept {
    return std::pair(one.view, one.step) < std::pair(other.view, other.step);
  }
};
/// A newcomer's program waits to join.
struct JoinRequest {
  std::uint64_t program = 0;          ///< hash of what all members must have alike
  std::optional<std::uint64_t> step;  ///< before which it has the group's state
  bool holds = false;                 ///< with that of the tensors: it can be a member in this step
  bool can_follow = true;             ///< it can take sums from the members while they go on
  NodeIds unreached{};                ///< the members to which it has no control link
};
/// The answer to a JoinRequest of another program.
struct Refusal {
  std::string program;  ///< the members', a line for each fact
};
struct Address {
  NodeId id = 0;
  Blob contact;
};
/// The receiver is to call the newcomer, which cannot call the receiver or does not know it.
struct Referral {
  Address newcomer;
};
/// Where the members listen.
struct Roster {
  std::vector<Address> members;
};
/// A member's part of an exchange by which a view's communicator is made.
struct Gathered {
  std::uint64_t view = 0;
  std::uint64_t exchange = 0;
  Blob bytes;
};
/// How far a member's program has come.
struct StepProgress {
  static constexpr std::uint64_t kAtEnd = ~std::uint64_t{0};  ///< as `calls`: in goss_step_end

  std::uint64_t step = 0;
  std::uint64_t calls = 0;  ///< in this step

  friend bool operator<(const StepProgress& one, const StepProgress& other) noexcept {
    return std::pair(one.step, one.calls) < std::pair(other.step, other.calls);
  }
};
/// The sender's program has ended its communicator.
struct Leave {
  std::uint64_t view = 0;
  StepProgress progress;
  /// See Ballots::excuse(). Nothing if the sender leaves after an error, which must not let a minority go on.
  std::optional<std::uint64_t> excused_from;
};
/// The sender has heard a Leave, and its program has begun this step.
struct Begun {
  std::uint64_t step = 0;
};
/// What a newcomer gets of a tensor.
struct TensorSnapshot {
  std::string codec;
  Blob state;
  /// The state lacks the common model, which the newcomer has followed. That model has this checksum.
  std::optional<std::uint64_t> followed{};
};
/// A member's chunk of what brings a newcomer to the beginning of a step: first of the state, then of each step's sums.
struct SnapshotChunk {
  TransferId transfer;
  std::uint64_t step = 0;
  std::uint32_t rank = 0;
  std::uint32_t ranks = 0;
  Blob bytes;
  /// The states of the tensors that fall to this rank. They come if the newcomer is awaited, or is to follow outer
  /// steps.
  std::optional<std::vector<TensorSnapshot>> tensors;
  bool is_awaited = false;  ///< The members wait for the newcomer before this step.
  /// The small blocks of the kept memory come next, as the chunk of the following step.
  bool has_followup = false;
  Blob lists{};  ///< With `tensors`, rank 0 describes the lists of goss_allreduce_arrays.
};

struct Envelope {
  using Content = std::variant<Message, JoinRequest, Refusal, Roster, Gathered, Leave, SnapshotChunk, Referral, Begun>;

  std::uint64_t group = 0;  ///< see Affiliation
  Content content;
};

// clang-format off
inline auto fields(View& m) { return std::tie(m.number, m.members, m.step, m.batch, m.on_probation, m.dropped); }
inline auto fields(Ballot& m) { return std::tie(m.round, m.proposer); }
inline auto fields(CommitVote& m) { return std::tie(m.view, m.step, m.pending, m.ready); }
inline auto fields(Prepare& m) { return std::tie(m.view, m.ballot); }
inline auto fields(Promise& m) {
  return std::tie(m.view, m.ballot, m.accepted_in, m.accepted, m.steps, m.dead, m.pending, m.gave_up);
}
inline auto fields(Accept& m) { return std::tie(m.view, m.ballot, m.next); }
inline auto fields(Accepted& m) { return std::tie(m.view, m.ballot); }
inline auto fields(Decided& m) { return std::tie(m.view); }
inline auto fields(GaveUp& m) { return std::tie(m.view); }
inline auto fields(JoinRequest& m) { return std::tie(m.program, m.step, m.holds, m.can_follow, m.unreached); }
inline auto fields(Refusal& m) { return std::tie(m.program); }
inline auto fields(Address& m) { return std::tie(m.id, m.contact); }
inline auto fields(Referral& m) { return std::tie(m.newcomer); }
inline auto fields(Roster& m) { return std::tie(m.members); }
inline auto fields(Gathered& m) { return std::tie(m.view, m.exchange, m.bytes); }
inline auto fields(StepProgress& m) { return std::tie(m.step, m.calls); }
inline auto fields(Leave& m) { return std::tie(m.view, m.progress, m.excused_from); }
inline auto fields(Begun& m) { return std::tie(m.step); }
inline auto fields(TransferId& m) { return std::tie(m.view, m.step); }
inline auto fields(TensorSnapshot& m) { return std::tie(m.codec, m.state, m.followed); }
inline auto fields(SnapshotChunk& m) { return std::tie(m.transfer, m.step, m.rank, m.ranks, m.bytes, m.tensors, m.is_awaited, m.has_followup, m.lists); }
inline auto fields(Envelope& m) { return std::tie(m.group, m.content); }
// clang-format on

// These throw `corrupt` for what no process of a group says.
inline void expect_valid(const View& view) {
  if (view.members.size() > kMostMembers) fail(Status::corrupt, "a view of ", view.members.size(), " members");
  if (NodeIds(view.members).size() != view.members.size()) fail(Status::corrupt, "a view with a member twice");
}
inline void expect_valid(const Roster& roster) {
  if (roster.members.size() > kMostMembers) fail(Status::corrupt, "a roster of ", roster.members.size(), " members");
}

}  // namespace gossamer::group
