#pragma once

#include "lib/collectives/piggyback.hpp"
#include "lib/plan/sums/summation.hpp"

namespace gossamer {

/// The sum of uncompressed values that travel in the messages by which the ranks compare their calls.
class PiggybackSum final : public Summation {
 public:
  /// `piggyback` gathers the headers of the same calls, and must outlive this object.
  PiggybackSum(const Team& team, Piggyback& piggyback, const Shape& shape)
      : piggyback_(piggyback),
        dtype_(shape.dtype),
        bytes_(shape.bytes()),
        nonfinite_is_error_(team.config.nonfinite_is_error) {}

  Task prepare(Call& call, const std::byte* data) override;
  Task run(Call& call, std::byte* data, double mean, SumContext context) override;
  [[nodiscard]] std::size_t memory_bytes() const noexcept override { return piggyback_.memory_bytes(); }

 private:
  Piggyback& piggyback_;
  DType dtype_;
  std::size_t bytes_;
  bool nonfinite_is_error_;
};

}  // namespace gossamer
