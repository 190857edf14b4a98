#pragma once

#include "lib/plan/sums/summation.hpp"

namespace gossamer {

/// The sum of few uncompressed values between ranks that exchange messages. The values of all ranks come with the
/// records by which they compare their calls, and every rank adds them up by itself: a call has no more waits than that
/// comparison. Many ranks add the values while they merge the records.
class GatheredSum final : public Summation {
 public:
  GatheredSum(const Team& team, const Shape& shape);

  [[nodiscard]] std::size_t shown_bytes() const noexcept override { return bytes_; }
  void take_shown(std::span<const std::byte* const> values) override { values_.assign(values.begin(), values.end()); }
  Task run(Call& call, std::byte* data, double mean, SumContext context) override;
  [[nodiscard]] std::size_t memory_bytes() const noexcept override { return values_.size() * bytes_; }

 private:
  DType dtype_;
  std::size_t bytes_;
  bool nonfinite_is_error_;
  std::vector<const std::byte*> values_;  // of all ranks, in the order of their records
};

}  // namespace gossamer
