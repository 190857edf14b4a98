#pragma once

#include <map>
#include <optional>
#include <set>
#include <span>
#include <stdexcept>
#include <vector>

#include "gossamer/gossamer.h"

namespace gossamer::faults {

/// The library has broken a promise of the manual.
struct BrokenPromise : std::logic_error {
  using logic_error::logic_error;
};

/// Hears what each process puts into each step and gets out of it, and knows nothing else of the library. Processes
/// have numbers. Functions throw BrokenPromise.
class Oracle {
 public:
  /// How a step's results follow from the members' inputs.
  enum class Law {
    none,
    sum,
    mean,            ///< weighted
    keeps_the_mean,  ///< The results differ, but have the sum of the inputs.
  };
  struct Input {
    std::vector<float> values;
    double weight = 1;
    std::span<const float> in_model{};  ///< in place of `values`, while the library may still change the input
  };
  /// What a member has when its step has ended.
  struct Result {
    int rank = -1;
    int size = 0;
    Law law = Law::none;
    std::vector<float> values{};
    std::uint64_t common = 0;  ///< This is a hash of all that the members must have alike.
  };

  /// `kept` is a hash of the kept memory that the members must have alike.
  void begin(int process, const goss_step& step, std::uint64_t kept);
  void contribute(int process, std::uint64_t step, Input input);
  void commit(int process, std::uint64_t number, const Result& result);

 private:
  struct Step {
    std::optional<std::uint64_t> kept;
    std::map<int, Input> inputs;
    std::map<int, int> committers;  // by rank
    int size = 0;
    std::uint64_t common = 0;
    std::set<int> members;      // Their inputs give the result of the first committer.
    std::vector<double> right;  // the exact result of those inputs
    std::vector<double> drift;
  };

  static std::vector<double> exact_result(const Step& step, const std::set<int>& members, const Result& result);
  static bool find_members(Step& step, const Result& result);
  static void expect_sum(Step& step, int process, std::uint64_t number, const Result& result);
  static void expect_kept_mean(Step& step, int process, std::uint64_t number, const Result& result);

  std::map<std::uint64_t, Step> steps_;
  std::map<std::uint64_t, int> batches_;  // Which process has got each.
};

}  // namespace gossamer::faults
