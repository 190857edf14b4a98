#pragma once

#include <variant>

#include "lib/communicator/steps/member.hpp"
#include "lib/communicator/steps/newcomer.hpp"
#include "lib/membership/group/attendance.hpp"
#include "lib/membership/group/discovery.hpp"

namespace gossamer {

/// The steps of a program under on_failure=shrink. This class is the state machine that docs/contributing/membership.md
/// draws. Newcomer and Member do the work of the states. For one thread at a time. Functions throw Error.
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
  /// there. So must `lists`, as far as steps are made. `attendance`: not null.
  Steps(std::unique_ptr<Communicator>& comm, ArrayLists& lists, const Config& config, const JobIdentity& job,
        std::unique_ptr<group::Attendance> attendance);
  ~Steps();
  Steps(Steps&&) = delete;

  // ---- While the process searches. One of the last two functions ends that state ------------------------------------

  /// The founders make their first team by this listener.
  [[nodiscard]] const std::shared_ptr<group::NodeListener>& listener() const { return node()->listener(); }
  /// See Attendance.
  [[nodiscard]] std::size_t group_number() const noexcept { return attendance_->number(); }
  /// Looks for a group that is there. The result refers to this object.
  [[nodiscard]] group::Discovery discovery() { return {*node(), options_, job_, *attendance_, log_of(-1)}; }
  /// Founds a group of the ranks for which `founders` has made the communicator, with a revocation. Collective.
  void found(Bootstrap& founders);
  /// Joins the group that discovery() has found. This process has a team of its own until its first step ends.
  void join();

  // ---- The program's calls -----------------------------------------------------------------------------------------

  void keep(const std::string& name, const KeptMemory::Block& block);
  void set_program_step(std::uint64_t step) noexcept { training_.news.set_program_step(step); }
  /// See goss_comm_regroup.
  [[nodiscard]] bool regroup();
  Step begin();
  void end();
  /// Tells the members that this process makes no further step. Does not block. The team works until a member needs
  /// this process. Only the destructor may follow.
  void leave() noexcept;
  [[nodiscard]] bool in_step() const noexcept { return in_step_; }
  [[nodiscard]] bool has_begun() const noexcept { return has_begun_; }
  /// These three functions are for use within a step. See StepLog.
  void post(const Exchange& wanted, Communicator::Form form);
  void post(const AverageList& list, Communicator::Form form);
  void collect(TensorSlot& slot, ProgramStream* stream) { training_.log.collect(slot, stream); }
  /// Registers a list of arrays that first comes within this step.
  std::span<TensorSlot* const> add_list(const ArrayLists::Description& list);
  /// An exchange between steps may be cut short, or a newcomer may make it alone. So if the members change before the
  /// next step has ended, a codec whose memory they must have alike begins anew.
  void note_exchange_between_steps(const TensorSlot& slot);
  /// Forgets a tensor that is being destroyed.
  void forget(const TensorSlot& slot);

  /// The rank is −1 while the process is no member.
  [[nodiscard]] int rank() const noexcept { return step_.rank; }
  [[nodiscard]] int size() const noexcept { return step_.size; }

 private:
  /// The process is in no group yet.
  struct Searching {
    std::unique_ptr<group::NodeThread> node;
  };
  /// The process waits for the members' snapshot, or for their vote.
  struct Joining : Newcomer {};
  /// The process has the snapshot, and applies the members' results. Its own data do not count.
  struct Following : Newcomer {};
  /// The process has no node, so the others take it for dead.
  struct Left {
    Error cause;
  };

  void become_joining(Newcomer newcomer) noexcept { state_.emplace<Joining>(Joining{std::move(newcomer)}); }
  void become_following(Newcomer newcomer) noexcept { state_.emplace<Following>(Following{std::move(newcomer)}); }
  void become_member(std::unique_ptr<group::NodeThread> node, std::uint64_t entered) noexcept;
  void become_left(const Error& cause) noexcept;
  void rejoin();
  void count_drop();
  void try_or_leave(FunctionRef<void()> work) noexcept;
  void or_leave(FunctionRef<void()> work);

  std::optional<Step> advance(Joining& joining);
  std::optional<Step> advance(Following& following);
  std::optional<Step> advance(Member& member);
  bool end_step(Member& member);
  void post(FunctionRef<void(StepLog::Fate)> to_log);
  [[nodiscard]] bool has_mismatch() const;
  void describe_program();
  void warn_of_other_groups(int rank);
  /// It is null in the state Left.
  [[nodiscard]] group::NodeThread* node() const noexcept;
  [[nodiscard]] Log log_of(int rank) const { return Log(rank, training_.config.log); }

  Training training_;
  JobIdentity job_;
  std::unique_ptr<group::Attendance> attendance_;  // It is null once the process has left for good.
  group::NodeThread::Options options_;
  // Within a step the state is Following, Member or Left. Each state but Left owns the process's only node.
  std::variant<Searching, Joining, Following, Member, Left> state_;

  Step step_{0, 0, 0, 1};  // The program sees these numbers.
  bool has_begun_ = false;
  bool in_step_ = false;
  bool is_described_ = false;             // The node knows the present program.
  bool may_have_siblings_ = false;        // Other ranks of the founders' run may have groups of their own.
  std::set<std::uint64_t> other_groups_;  // A warning has named these groups.
  int drops_ = 0;                         // The members have dropped this process so often since its last commit.
  std::string drop_cause_;
  std::vector<ArrayLists::Description> new_lists_;  // They have first come in this step.
};

}  // namespace gossamer
