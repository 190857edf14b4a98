#pragma once

#include <array>
#include <deque>

#include "tests/members/simulator/network_faults.hpp"
#include "tests/members/simulator/program.hpp"
#include "tests/members/simulator/story.hpp"

namespace gossamer::faults {

/// The life of one group: its founding, the faults of a Plan, and its recovery. A run leaks the memory of killed
/// processes, and leaves traces in the library's static objects. So each run needs a real process of its own.
class Run {
 public:
  enum class Outcome {
    recovered,  ///< All processes that could be members have trained together, and ended.
    too_few,    ///< So many members have died that the manual lets the group end.
    unfounded,  ///< A fault has ended the founding, which tolerates none.
  };

  explicit Run(std::uint64_t seed);
  Run(Run&&) = delete;

  /// Throws BrokenPromise.
  Outcome play();

  [[nodiscard]] const Plan& plan() const noexcept { return plan_; }
  [[nodiscard]] const Story& story() const noexcept { return story_; }
  [[nodiscard]] std::size_t faults() const noexcept { return struck_; }

 private:
  struct Place {
    Program* program = nullptr;   // It is null unless a process lives on the host.
    bool is_half_broken = false;  // for good
    bool has_power = true;
    std::uint64_t full_steps = 0;  // The process has ended so many steps in a row with all others, after the faults.
    std::array<Time, 2> step_ends{Time::max(), Time::max()};  // of the last step of the process, and of the step before
  };

  void start(std::size_t host, bool has_rank);
  void note_commit(const Program& program, std::uint64_t step, const Oracle::Result& result);
  void note_end(Program& program, const std::optional<FailedCall>& failure);
  void judge(const Program& program, const FailedCall& failure);
  [[nodiscard]] bool stands_still() const noexcept;
  [[nodiscard]] std::size_t recent_losses(Time since = Time::max()) const noexcept;
  [[nodiscard]] bool has_only(std::initializer_list<Fault::Kind> kinds) const;
  [[nodiscard]] bool lacks_quorum(const Place& place, const FailedCall& failure) const;
  [[nodiscard]] bool may_try_again(const FailedCall& failure) const;
  [[nodiscard]] bool cannot_join(const FailedCall& failure) const;
  void plan_next_fault();
  void begin(const Fault& fault);
  Damage harm_process(const Fault& fault);
  [[nodiscard]] bool keeps_a_seed(std::size_t host) const;
  [[nodiscard]] bool is_calm() const noexcept;
  [[nodiscard]] int healthy_processes() const noexcept;
  void end_training(std::uint64_t step);

  const Plan plan_;
  Timeline timeline_;
  Network network_{timeline_, plan_.hosts, plan_.latency};
  Story story_{timeline_};
  Oracle oracle_;
  std::deque<Process> processes_;
  std::deque<Program> programs_;
  std::vector<Place> places_{plan_.hosts};
  std::string config_;

  std::size_t planned_ = 0;  // These two fields count faults.
  std::size_t begun_ = 0;
  std::size_t struck_ = 0;  // Some faults find nothing to harm.
  int unmended_ = 0;
  std::vector<Time> losses_;  // Processes have died, left or failed then.
  bool has_hit_founding_ = false;
  Time last_fault_{0};
  Time last_commit_{0};      // on a healthy host
  std::uint64_t steps_ = 0;  // Some member has ended so many.
  Time last_step_ended_{0};
  Time step_before_ended_{0};
  bool is_ending_ = false;
  bool declared_ended_ = false;  // A process has been told that all members have ended.
  std::optional<Outcome> outcome_;
  std::exception_ptr broken_;
};

}  // namespace gossamer::faults
