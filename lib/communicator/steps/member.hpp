#pragma once

#include "base/long_wait.hpp"
#include "lib/communicator/steps/state_transfer.hpp"
#include "lib/communicator/steps/training.hpp"

namespace gossamer {

/// The steps of a process that is a member. A Team serves one view of the group. When the members change, the end of
/// the step builds a new team, plans the tensors anew, and repeats the step's calls. Functions throw Error.
class Member {
 public:
  /// `training` must outlive the member. Its team serves the view with the number `entered`, or no view if that is 0.
  Member(std::unique_ptr<group::NodeThread> node, Training& training, std::uint64_t entered) noexcept
      : node_(std::move(node)), training_(training), entered_(entered) {}

  [[nodiscard]] group::NodeThread& node() const noexcept { return *node_; }
  /// Begins the group's next step, unless the status says that this process has been left out.
  group::GroupStatus begin_step();
  /// Whether the team can make the step's calls now. Otherwise end_step() makes them.
  [[nodiscard]] bool can_make_calls() const;
  /// Notes that the program has posted a call.
  void note_call() const { note_progress(training_.log.exchanges()); }
  /// Blocks until the members have committed the step. Returns false if this process has been left out. The program
  /// then has its inputs back.
  [[nodiscard]] bool end_step();
  /// Before the first step: enters a new view. Returns whether a member of that view is in its first step, or this
  /// process has been left out.
  [[nodiscard]] bool regroup();
  /// Makes the members enter another view, and build another team, before they end the present step.
  void give_up_view() const;
  /// Says why the last view that has failed here made no sums.
  [[nodiscard]] const std::string& last_error() const noexcept { return last_error_; }

 private:
  class RetryPolicy;

  [[nodiscard]] group::GroupStatus status() const;
  void note_progress(std::uint64_t calls) const;
  bool commit_step();
  void make_sums(const group::GroupStatus& now);
  void try_view(const group::GroupStatus& now, RetryPolicy& retries, FunctionRef<void()> work);
  bool enter(const group::GroupStatus& now, bool is_in_step);
  void await_commit(const group::GroupStatus& now);
  void await_view(const group::GroupStatus& now);
  void mind_vote(const group::GroupStatus& now, double seconds, LongWait& wait);
  void begin_wait(const group::GroupStatus& now);
  void warn_of_stalls(int rank) const;

  std::unique_ptr<group::NodeThread> node_;
  Training& training_;
  std::uint64_t entered_;   // The team serves the view with this number, which is at most that of the group's view.
  std::uint64_t step_ = 0;  // The program is in this step.
  StateTransfer transfer_;
  StepLog::Results results_;  // They are those of this step, while newcomers follow.
  std::string last_error_;
  LongWait for_members_{Log(0), training_.config.call_timeout_seconds};  // A slow member delays every step.
};

}  // namespace gossamer
