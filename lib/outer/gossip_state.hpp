#pragma once

#include <span>
#include <vector>

#include "lib/gossip/memory.hpp"
#include "lib/outer/common_model.hpp"
#include "lib/outer/late_result.hpp"

namespace gossamer {

class Plan;

/// Refers to all that the mixes of a tensor remember, until the tensor's next call. A part that the tensor lacks is
/// empty or null.
struct GossipState {
  struct Fragment {
    ElementRange range;
    Plan* plan = nullptr;
    /// The residual from before an owed exchange. If it is null, the plan's residual counts.
    const std::vector<float>* before_owed = nullptr;
  };

  std::vector<Memory> memory{};
  std::vector<Fragment> fragments{};
  CommonModel::State* model = nullptr;  ///< Its arrays are part of `memory`.
  LateResult* late = nullptr;

  void add(CommonModel& common);
  /// Adds the memory of a gossip method that works on these elements.
  void add(std::vector<Memory> of_method, ElementRange elements);
  /// Adds the arrays under the names `prefix`.0, `prefix`.1 and so on.
  void add_warm_starts(const std::string& prefix, std::span<const std::span<float>> arrays);
};

}  // namespace gossamer
