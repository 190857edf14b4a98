#pragma once

#include <optional>
#include <span>
#include <string>

#include "tests/members/simulator/oracle.hpp"
#include "tests/members/simulator/plan.hpp"
#include "tests/members/simulator/process.hpp"

namespace gossamer::faults {

/// A call of the C API has failed.
struct FailedCall {
  std::string name;
  goss_status status;
  std::string error;
};

/// A user's program on a simulated process: the loops of docs/fault_tolerance.md, by the C API. It tells the oracle
/// everything.
class Program {
 public:
  /// Outer steps flush only in steps whose number is a multiple of this number.
  static constexpr std::uint64_t kStepsPerFlush = 7;

  Program(Process& own, const Job& job, Oracle& oracle) : process(own), job_(job), oracle_(oracle) {}

  /// Trains until `last_step`, until `is_leaving`, or until a call fails. Throws BrokenPromise.
  std::optional<FailedCall> run(const std::string& config);

  Process& process;
  std::uint64_t last_step = UINT64_MAX;
  bool is_leaving = false;
  bool has_begun = false;  ///< The program has called goss_step_begin.
  std::function<void(std::uint64_t step, const Oracle::Result&)> on_commit;

 private:
  /// All that the program keeps besides the model and the ballast.
  struct Counters {
    std::uint64_t calls = 0;  // of goss_mix, without flushes
    std::optional<std::size_t> late_fragment;
    std::uint64_t applied_in = 0;  // the number of that call
  };

  void create(const std::string& config);
  goss_tensor* create_tensor(const char* name, const char* codec);
  bool make_step();
  [[nodiscard]] std::size_t place_in_ballast(std::uint64_t step) const noexcept;
  void expect_ballast();
  void compute(std::span<float> values);
  void work() const;
  void end_step();
  Oracle::Result sum();
  void sum_between_steps();
  void mix();
  Oracle::Result gossip();
  Oracle::Result flush();
  Oracle::Result take_outer_step();
  [[nodiscard]] std::span<const float> view_of(std::size_t fragment) const;
  [[nodiscard]] std::vector<float> part(std::size_t fragment) const;

  const Job& job_;
  Oracle& oracle_;
  goss_comm* comm_ = nullptr;
  goss_tensor* tensor_ = nullptr;
  goss_tensor* lossy_ = nullptr;
  goss_step step_{};
  std::optional<std::uint64_t> committed_;  // This process has ended that step as a member.
  std::vector<float> model_ = std::vector<float>(job_.count);
  std::vector<std::uint32_t> ballast_ = std::vector<std::uint32_t>(job_.ballast);
  Counters counters_;
  std::vector<float> sent_;  // The late exchange has begun with these values. It is empty on a newcomer.
};

}  // namespace gossamer::faults
