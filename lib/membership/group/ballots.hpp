#pragma once

#include <map>
#include <optional>
#include <random>
#include <utility>
#include <variant>
#include <vector>

#include "lib/membership/group/view.hpp"

namespace gossamer::group {

/// An attempt to decide on the next view. Higher ones take over from lower ones.
struct Ballot {
  std::uint64_t round = 0;
  NodeId proposer = 0;

  friend bool operator==(const Ballot&, const Ballot&) = default;
  friend bool operator<(const Ballot& one, const Ballot& other) noexcept {
    return std::pair(one.round, one.proposer) < std::pair(other.round, other.proposer);
  }
};

/// The sender has all sums of a step.
struct CommitVote {
  std::uint64_t view = 0;
  std::uint64_t step = 0;
  NodeIds pending;  ///< These newcomers have asked the sender to let them join.
  NodeIds ready;    ///< those for whom the sender would wait before the next step
};
/// Begins a ballot among the members of `view`.
struct Prepare {
  View view;
  Ballot ballot;
};
/// The sender ends its calls, and takes no part in lower ballots.
struct Promise {
  std::uint64_t view = 0;
  Ballot ballot;
  Ballot accepted_in;
  View accepted;            ///< in an earlier ballot; number 0: none
  std::uint64_t steps = 0;  ///< of which the sender has all sums
  NodeIds dead;
  NodeIds pending;
  bool gave_up = false;  ///< the sender's sums have failed before it knew of any other reason to end the view
};
struct Accept {
  View view;
  Ballot ballot;
  View next;
};
struct Accepted {
  std::uint64_t view = 0;
  Ballot ballot;
};
struct Decided {
  View view;
};
/// The sender can make no sums in this view. Its trouble may be such that no other member notices.
struct GaveUp {
  View view;
};
using Message = std::variant<CommitVote, Prepare, Promise, Accept, Accepted, Decided, GaveUp>;

/// One process's part in the group's two agreements: that a step has ended, and who makes the next ones. A view is
/// decided by single-decree Paxos (Lamport, "Paxos made simple", 2001) among the members of the last view.
///
/// Messages go in, messages come out; there are no sockets, threads or clocks. Messages may overtake each other, and be
/// missing if both ends are told Reach::lost.
class Ballots {
 public:
  struct Outgoing {
    NodeId to;
    Message message;
  };

  explicit Ballots(NodeId self) : self_(self), random_(static_cast<std::uint32_t>(self)) {}

  /// For a process that is no member yet: it has the group's state before this step, and can enter a view that begins
  /// there. Founders hold step 0.
  void hold(std::optional<std::uint64_t> step) noexcept { held_ = step; }
  void receive(NodeId from, const Message& message);
  /// A newcomer asks to join, and says which step it holds.
  void add_pending(NodeId newcomer, std::optional<std::uint64_t> holds);
  /// Stops waiting for `newcomer`, until its next request.
  void turn_away(NodeId newcomer);
  void notice(NodeId other, Reach reach);
  /// `other` has left for good, and has taken part in no vote of this view or a later one. See
  /// first_view_without_vote().
  void excuse(NodeId other, std::uint64_t view);
  /// The members cannot make sums in this view any more. If all of them still answer, those on probation are dropped.
  void give_up_view();
  /// This member has all sums of step(). `ready`: see CommitVote. Without effect once the view is_ending().
  void vote_to_commit(const NodeIds& ready);
  /// Some member of view number `view` has finished `steps` steps, so that all have their sums.
  void learn_finished(std::uint64_t view, std::uint64_t steps);
  /// Another process works in view number `view`. If that has ended, the other is told: it may have missed the vote.
  bool is_behind(NodeId other, std::uint64_t view);
  /// A former member has come within reach. It may have missed the vote that has left it out.
  void tell_if_out(NodeId other) {
    if (!members_.contains(other)) send(other, Decided{view_});
  }
  /// Proposes a view if that is due. To be called after every other function, and at the time that it returns. Times
  /// have any unit. `elsewhere`: other processes, which may know of a newer view.
  std::optional<double> tick(double now, double patience, const NodeIds& elsewhere);
  std::vector<Outgoing> take_outgoing() noexcept { return std::exchange(outgoing_, {}); }

  [[nodiscard]] const View& view() const noexcept { return view_; }
  /// The number of steps whose sums all members have, and may apply.
  [[nodiscard]] std::uint64_t step() const noexcept { return step_; }
  /// Whether the group goes on without this process, which takes part in nothing any more.
  [[nodiscard]] bool is_out() const noexcept { return is_out_; }
  /// Whether it is out because it was on probation in a view that made no sums.
  [[nodiscard]] bool is_dropped() const noexcept { return is_dropped_; }
  /// Whether the view makes no further sums.
  [[nodiscard]] bool is_ending() const noexcept { return now_.is_revoked || now_.has_promised(); }
  /// Whether the next sums are made in another view.
  [[nodiscard]] bool is_changing() const noexcept { return is_ending() || !now_.admitted.empty(); }
  [[nodiscard]] bool wants_change() const;
  /// The number of the first view on whose successor this process has not begun to vote.
  [[nodiscard]] std::uint64_t first_view_without_vote() const noexcept {
    return view_.number + (now_.has_promised() ? 1 : 0);
  }
  /// These newcomers were pending with every member when the last step ended.
  [[nodiscard]] const NodeIds& invited() const noexcept { return now_.invited; }
  /// Those of them for whom all members wait: step() is made in the next view.
  [[nodiscard]] const NodeIds& admitted() const noexcept { return now_.admitted; }
  [[nodiscard]] const NodeIds& lost() const noexcept { return lost_; }
  /// The members that have not said that they have the sums of step().
  [[nodiscard]] NodeIds missing_votes() const;

 private:
  /// What members have said at the end of a step.
  struct Tally {
    NodeIds members;
    NodeIds pending;  // of all of them
    NodeIds ready;    // likewise
  };
  /// This process's own ballot.
  struct Proposal {
    Ballot ballot;
    std::map<NodeId, Promise> promises{};
    std::optional<View> next{};
    NodeIds votes{};
  };
  /// How a member treats the ballots of others.
  enum class Yield { no, once, has_yielded };
  /// All that ends with a view.
  struct OfView {
    bool has_voted = false;  // to commit step_
    bool is_revoked = false;
    bool gave_up = false;
    NodeIds invited;
    NodeIds admitted;
    Ballot promised;
    Ballot accepted_in;
    View accepted;
    std::optional<Proposal> proposal;
    Yield yield = Yield::no;
    std::optional<double> due;  // to propose
    bool is_urgent = false;

    [[nodiscard]] bool has_promised() const noexcept { return promised.round > 0; }
  };

  void on(NodeId from, const CommitVote& vote);
  void on(NodeId from, const Prepare& prepare);
  void on(NodeId from, const Promise& promise);
  void on(NodeId from, const Accept& accept);
  void on(NodeId from, const Accepted& accepted);
  void on(NodeId from, const Decided& decided);
  void on(NodeId from, const GaveUp& gave_up);
  void send(const NodeIds& to, const Message& message);
  void send(NodeId to, const Message& message) { send(NodeIds({to}), message); }

  void count_commit_votes();
  void finish_step();
  [[nodiscard]] bool holds(NodeId newcomer, std::uint64_t step) const;
  [[nodiscard]] bool is_leaderless() const noexcept { return lost_.contains(now_.promised.proposer); }
  void propose(const NodeIds& elsewhere);
  bool is_current(NodeId from, const View& theirs);
  [[nodiscard]] bool is_quorum(const NodeIds& some) const;
  void count_promises();
  [[nodiscard]] View choose(const NodeIds& promised) const;
  void add_newcomers(View& next) const;
  void ask_for_votes(const View& next);
  void count_votes();
  void decide(const View& next);
  void enter(const View& next);

  NodeId self_;
  std::minstd_rand random_;
  std::vector<Outgoing> outgoing_;
  View view_;
  NodeIds members_;  // of view_
  std::uint64_t step_ = 0;
  OfView now_;
  std::map<std::pair<std::uint64_t, std::uint64_t>, Tally> tallies_;  // by view and step, also later ones
  std::optional<std::uint64_t> held_;
  bool is_out_ = false;
  bool is_dropped_ = false;
  NodeIds lost_;
  NodeIds dead_;
  std::map<NodeId, std::uint64_t> excused_;  // from which view on
  NodeIds pending_;
  NodeIds turned_away_;                    // since this member's last CommitVote
  std::map<NodeId, std::uint64_t> holds_;  // as pending newcomers have said
};

}  // namespace gossamer::group
