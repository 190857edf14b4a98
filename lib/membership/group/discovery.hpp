#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/long_wait.hpp"
#include "lib/bootstrap/job.hpp"
#include "lib/membership/group/attendance.hpp"
#include "lib/membership/group/node_thread.hpp"

namespace gossamer::group {

/// Decides which of the living groups of its family a starting process joins, if any.
///
/// - A process that the environment makes a rank joins only a group that its own run has founded, unless the user has
///   said where it belongs, by job= or meet=.
/// - A group that the program has finished with comes last. A single rank waits for the end of such a group.
/// - A process that could join several groups joins none.
/// - A rank passes over groups with another secret: whoever lacks the secret must not keep a job from starting.
///
/// Functions block. Those that find a group leave the node affiliated with it, and with a control link to a member. All
/// throw `mismatch` for several groups, and if a process that cannot found a group meets only other secrets.
class Discovery {
 public:
  /// All arguments but `log` must outlive the discovery.
  Discovery(NodeThread& node, const NodeThread::Options& options, const JobIdentity& job, const Attendance& attendance,
            Log log)
      : node_(node), options_(options), job_(job), attendance_(attendance), log_(log) {}

  /// For a process that cannot found a group. Throws `timeout`.
  void await_group();

  // ---- For a rank, in this order -----------------------------------------------------------------------------------

  /// Before the rendezvous. Throws `timeout` if a group is there to which no control link comes about.
  bool finds_group();
  /// Again and again during the rendezvous. Blocks only if a member has been seen.
  bool has_found_group();
  /// When the other ranks have not come.
  bool finds_group_at_last();
  /// The end of a sentence on the groups that have been passed over; may be empty.
  [[nodiscard]] const std::string& remark() const noexcept { return remark_; }

  /// For a single rank, which would found a group at once. Waits until the groups that the program has finished with
  /// have ended, for the timeout at most. True if such a group has outlived the timeout, or the next group is there.
  bool finds_finished_group();

  /// For founders that have met by the program's own means. Throws `mismatch` if a group with their job= lives, unless
  /// it may be that of other ranks of the same run.
  void expect_no_group(int founders);

 private:
  using Members = std::vector<Sighting>;  // of one group
  /// Of a group to this process's control links. `one_way`: a member has taken the call, and not called back.
  enum class Answer { none, one_way, member };
  enum class Outcome { found, no_group, no_link };

  void survey();
  [[nodiscard]] std::map<std::uint64_t, Members> groups_seen() const;
  [[nodiscard]] bool is_wanted(const Sighting& member);
  [[nodiscard]] std::vector<Members> candidates();
  Answer approach(const Members& members);
  Outcome choose();
  bool look();
  [[noreturn]] void give_up() const;

  NodeThread& node_;
  const NodeThread::Options& options_;
  const JobIdentity& job_;
  const Attendance& attendance_;
  Log log_;
  LongWait wait_{log_, options_.timeout_seconds};
  bool is_rank_ = true;
  bool is_last_look_ = false;
  bool has_found_ = false;
  std::string refusal_;
  std::string unreached_;  // the address of a member to which no control link has come about
  std::string remark_;
  Clock::time_point begun_ = Clock::now();
  Seconds next_search_{1};  // after begun_
};

}  // namespace gossamer::group
