#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "lib/collectives/all_reduce.hpp"
#include "lib/team/team.hpp"
#include "tools/simulate/mapping.hpp"
#include "tools/simulate/station.hpp"

namespace gossamer::simulation {

/// An all-reduce between hosts without its values, for tensors that do not fit into memory. The library's own
/// partition, pipelines and engine decide which message goes when. But no arithmetic is done, and a message carries
/// only the lengths of its payloads. The ranks' comparison of their calls is no part of a dry run.
class DryRun {
 public:
  /// For the ranks of `dimensions`, which are those of the team or of its hosts. The codec must suit a dry run: see
  /// has_fixed_payloads(). All arguments must outlive this object.
  DryRun(const Team& team, const std::vector<RankDimension>& dimensions, const Shape& shape, std::string_view codec);

  /// Collective and blocking.
  void run(Station& station);

 private:
  [[nodiscard]] Freight weigh(Bytes message) const;

  CodecChoice choice_;
  Codec& codec_;
  AllReducePlan plan_;
  Mapping tensor_;  // Only its addresses are used.
  Mapping slot_memory_;
  Slots slots_;
  Call call_;
  std::uint64_t calls_ = 0;
  AllReduce all_reduce_;
};

}  // namespace gossamer::simulation
