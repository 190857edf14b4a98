#pragma once

#include <memory>
#include <optional>
#include <set>

#include "lib/communicator/steps/newcomer.hpp"
#include "lib/membership/group/attendance.hpp"
#include "lib/membership/group/discovery.hpp"

namespace gossamer {

/// The steps of a program under on_failure=shrink. A Team serves one view of the group. When the members
/// change, the end of the step builds a new team, plans the tensors anew, and repeats the step's calls. For one thread
/// at a time. Functions throw Error.
class Steps {
 public:
  /// A goss_step.
  struct Step {
    std::uint64_t number;
    std::uint64_t batch;
    int rank;
    int size;
  };

  /// Begins to listen for other processes. `comm`: must outlive this object, which puts a newcomer's communicator
  /// there. `attendance`: not null.
  Steps(std::unique_ptr<Communicator>& comm, const Config& config, const JobIdentity& job,
        std::unique_ptr<group::Attendance> attendance);
  ~Steps();
  Steps(Steps&&) = delete;

  /// The founders make their first team by this port.
  [[nodiscard]] const std::shared_ptr<group::NodeListener>& listener() const noexcept { return node_->listener(); }
  /// See Attendance.
  [[nodiscard]] std::size_t group_number() const noexcept { return attendance_->number(); }
  /// Looks for a group that is there. Refers to this object, and is of no use after one of the next two functions.
  [[nodiscard]] group::Discovery discovery() { return {*node_, options_, job_, *attendance_, Log(-1, config_.log)}; }

  // ---- One of these two comes first --------------------------------------------------------------------------------

  /// Founds a group of the ranks for which `founders` has made the communicator, with a revocation. Collective.
  void found(Bootstrap& founders);
  /// Joins the group that discovery() has found. This process has a team of its own until its first step ends.
  void become_newcomer();

  // ---- The program's calls -----------------------------------------------------------------------------------------

  void keep(const std::string& name, MutableBytes memory);
  Step begin();
  void end();
  [[nodiscard]] bool in_step() const noexcept { return in_step_; }
  [[nodiscard]] bool has_begun() const noexcept { return has_begun_; }
  /// These three functions are for use within a step. See StepLog.
  void post(const Exchange& wanted, Communicator::Form form);
  void post(const AverageList& list, Communicator::Form form);
  void collect(TensorSlot& slot, ProgramStream* stream) { step_log_.collect(slot, stream); }
  /// An exchange between steps may be cut short, or a newcomer may make it alone. So if the members change before the
  /// next step has ended, a codec whose memory they must have alike begins anew.
  void note_exchange_between_steps(const TensorSlot& slot);
  /// Forgets a tensor that is being destroyed.
  void forget(const TensorSlot& slot);

  /// The rank is −1 while the process is no member.
  [[nodiscard]] int rank() const noexcept { return step_.rank; }
  [[nodiscard]] int size() const noexcept { return step_.size; }

 private:
  void try_or_leave(FunctionRef<void()> work) noexcept;
  void or_leave(FunctionRef<void()> work);
  void leave_group() noexcept;
  void post(FunctionRef<void(StepLog::Fate)> to_log);
  [[nodiscard]] GroupStatus group_status();
  void describe_program();
  void warn_of_other_groups();
  void warn_of_stalls();
  bool end_unless_left_out();
  bool end_as_member();
  void make_sums(const GroupStatus& now);
  void enter(const GroupStatus& now);
  void await_sums(const GroupStatus& now);
  void await_view(const GroupStatus& now);

  void begin_anew();
  void count_drop();

  std::unique_ptr<Communicator>& comm_;
  Config config_;
  JobIdentity job_;
  std::unique_ptr<group::Attendance> attendance_;  // null after failure_
  group::NodeThread::Options options_;
  std::optional<group::NodeThread> node_;  // none after failure_
  std::optional<Error> failure_;
  KeptMemory kept_;
  StepLog step_log_;
  StateTransfer state_transfer_;
  std::set<const TensorSlot*> exchanged_between_steps_;

  Step step_{0, 0, 0, 1};
  bool has_begun_ = false;
  bool in_step_ = false;
  bool is_described_ = false;             // the program, to node_
  bool can_be_followed_ = true;           // No journal records gossip with neighbours.
  std::uint64_t entered_ = 0;             // the number of the view that comm_'s team serves
  std::optional<Newcomer> newcomer_;      // It is empty while this process is a member.
  bool may_have_siblings_ = false;        // groups of other ranks of the founders' run
  std::set<std::uint64_t> other_groups_;  // that a warning has named
  int drops_ = 0;                         // of this process as a newcomer, since it last ended a step as a member
  std::string last_error_;                // why the last view made no sums
  StepLog::Results results_;              // of this step, while newcomers follow
};

}  // namespace gossamer
