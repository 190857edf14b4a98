#pragma once

#include <memory>

#include "lib/collectives/all_reduce.hpp"
#include "lib/plan/sum_ranks.hpp"

namespace gossamer {

/// Replaces a codec's maxima() by the largest of all ranks.
class MaximaExchange {
 public:
  /// `count`: of the maxima.
  MaximaExchange(const SumRanks& ranks, std::size_t count);

  Task run(Call& call, std::span<float> maxima);
  [[nodiscard]] std::size_t memory_bytes() const noexcept { return all_reduce_.held_bytes(); }

 private:
  std::unique_ptr<InPlaceCodec> maximum_;
  AllReduce all_reduce_;
};

}  // namespace gossamer
