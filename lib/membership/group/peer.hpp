#pragma once

#include <array>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/bootstrap/alarm.hpp"
#include "lib/membership/group/lines.hpp"
#include "lib/membership/group/share_inbox.hpp"
#include "lib/membership/group/share_outbox.hpp"

namespace gossamer::group {

/// This process in the group, under one name: as a newcomer, as a member, and until it is left out. Joins its Lines to
/// its Ballots. For one thread at a time, see PeerThread. No function blocks.
class Peer {
 public:
  /// `lines` must outlive the peer.
  explicit Peer(Lines& lines) : lines_(lines), ballots_(name()) {}

  [[nodiscard]] Name name() const noexcept { return lines_.self().name; }
  [[nodiscard]] Lines& lines() const noexcept { return lines_; }
  /// After a change, settle() is due.
  [[nodiscard]] Ballots& ballots() noexcept { return ballots_; }
  [[nodiscard]] bool is_member() const noexcept { return ballots_.view().number > 0 && !ballots_.is_out(); }
  /// Whether this process can take part only under a new name.
  [[nodiscard]] bool is_out() const noexcept { return ballots_.is_out() || share_inbox_.has_overflowed(); }

  /// Takes what Lines::serve() has returned.
  void serve(const std::vector<Lines::Event>& events);
  /// Takes an Envelope, as serve() does. Bytes that no process of a group sends make the sender count as lost.
  /// Throws `memory` if a newcomer gets more than it can keep.
  void receive(Name from, Bytes bytes);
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
  void found(const Affiliation& affiliation, const Roster& founders, std::shared_ptr<Alarm> alarm);
  /// The alarm of the present view's team. It is raised when the view ends.
  [[nodiscard]] const std::shared_ptr<Alarm>& alarm() const noexcept { return alarm_; }
  /// A member that has said farewell is missed only when this one has come further.
  void reach(const Position& position);
  /// The members' contacts in rank order, as far as they are known.
  [[nodiscard]] std::vector<Contact> contacts();
  /// "rank 3 (host node4)", of the present view.
  [[nodiscard]] std::string name_of(Name member) const;
  /// Sends this member's part of an exchange to all of the view.
  void contribute(const Gathered& mine);
  /// Returns the member's part of the same exchange, or null if that part has not come.
  [[nodiscard]] const Blob* gathered(Name member, const Gathered& mine) const;

  struct PendingJoin {
    JoinRequest request;
    Clock::time_point asked;
    std::uint64_t view = 0;  ///< whose roster it has
    Names referred{};        ///< the processes that this member has asked to call the newcomer
    ShareOutbox outbox{};
  };
  /// The newcomers that have asked to join.
  [[nodiscard]] const std::map<Name, PendingJoin>& pending_joins() const noexcept { return pending_joins_; }
  /// Turns away the newcomers whose last request is older than `longest`.
  void turn_away_silent(Seconds longest);
  /// Skips the newcomers that have been lost, since their transfers are void.
  void send_share(const Names& newcomers, const PackedShare& share);
  [[nodiscard]] std::uint64_t group() const noexcept { return lines_.self().affiliation.group; }

  // ---- Newcomers ---------------------------------------------------------------------------------------------------

  /// The processes that this one knows and that may live.
  [[nodiscard]] Roster acquaintances() const;
  void introduce(const Roster& others);
  /// Asks all processes that this one knows. The caller sets only `step`, `holds` and `can_follow`.
  void ask_to_join(JoinRequest request);
  /// Names a member to which this process has a line but gets no data connection; empty if there is none.
  [[nodiscard]] std::string obstacle() const;
  /// Names a known member to which this process has no line, with the addresses of both; empty if there is none.
  [[nodiscard]] std::string missing_line() const;
  [[nodiscard]] ShareInbox& share_inbox() noexcept { return share_inbox_; }
  /// Bytes of shares that have come, also of unfinished ones.
  [[nodiscard]] std::uint64_t bytes_taken_in() const noexcept;
  /// How this program differs from the members'; empty unless one has said so.
  [[nodiscard]] const std::string& refusal() const noexcept { return refusal_; }
  /// Throws `peer` if all known_members() have said farewell.
  void expect_group() const;
  /// The other members, by the last roster or view.
  [[nodiscard]] const Names& known_members() const noexcept { return known_members_; }

 private:
  void on(Name from, const Message& message) { ballots_.receive(from, message); }
  void on(Name from, const JoinRequest& request);
  void on(Name from, const Refusal& refusal);
  void on(Name from, const Roster& roster);
  void on(Name from, const Gathered& part);
  void on(Name from, const Farewell& farewell);
  void on(Name from, Share share);
  void on(Name /*from*/, const Referral& referral) { introduce({{referral.newcomer}}); }
  void refer(Name newcomer, PendingJoin& pending);
  void send_due_shares(Name newcomer, PendingJoin& pending);
  [[nodiscard]] Names unreached() const;
  void notice(Name other, Reach reach);
  void send(Name to, const Envelope& envelope);
  void leave_if_free();
  void miss_those_who_left();
  void follow_view();
  [[nodiscard]] Roster roster();
  [[nodiscard]] std::string why_ending() const;

  Lines& lines_;
  Ballots ballots_;
  std::optional<double> proposal_due_;  // seconds of Clock
  bool is_leaving_ = false;             // in order
  bool has_left_ = false;
  std::string program_;
  std::uint64_t program_hash_ = 0;

  View followed_;  // by alarm_ and the lines
  std::shared_ptr<Alarm> alarm_;
  Position position_;
  std::map<Name, Position> left_;  // where members said farewell, until they count as missing
  Names said_farewell_;
  std::map<Name, std::array<Gathered, 2>> gathered_;  // A member is at most one exchange ahead.
  std::map<Name, PendingJoin> pending_joins_;

  ShareInbox share_inbox_;
  std::string refusal_;
  Names known_members_;
  Roster last_roster_;
};

}  // namespace gossamer::group
