#pragma once

#include <memory>
#include <string>
#include <vector>

#include "lib/plan/levels/memory_sum.hpp"
#include "lib/plan/sums/summation.hpp"

namespace gossamer {

/// `choice` without all that outlives a call. That includes reduce=auto: its measured densities lengthen the records
/// that ranks compare, and ranks with different codecs could not read each other's.
CodecChoice without_memory(CodecChoice choice) noexcept;

/// The sum of a codec without memory between calls, where ranks share memory: they sum there, and each exchanges its
/// share with the other hosts, compressed.
class LossyHostSum final : public Summation {
 public:
  /// `codec`: a spec that takes the shape of every share.
  LossyHostSum(const Team& team, std::shared_ptr<HostBoard> board, const Shape& shape, const std::string& codec);

  [[nodiscard]] bool can_take(const std::byte* data) override;
  Task prepare(Call& call, const std::byte* data) override { return sum_.prepare(call, data); }
  Task run(Call& call, std::byte* data, double mean, StepContext context) override;
  [[nodiscard]] std::size_t memory_bytes() const noexcept override {
    return board_->memory_bytes() + between_->memory_bytes() + values_.size();
  }

 private:
  std::shared_ptr<HostBoard> board_;
  SumRanks ranks_;  // between the hosts
  std::size_t bytes_;
  MemorySum sum_;
  CodecChoice choice_;
  TensorState state_;
  std::unique_ptr<Summation> between_;
  std::vector<std::byte> values_;  // of the share: the caller's stay as they are if the sum is refused
};

}  // namespace gossamer
