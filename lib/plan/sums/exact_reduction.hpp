#pragma once

#include <optional>

#include "lib/collectives/all_reduce.hpp"
#include "lib/collectives/call_header.hpp"
#include "lib/plan/sums/summation.hpp"

namespace gossamer {

/// The minimum or the maximum over all ranks, or a sum of integers. Up to `most_shown` bytes travel with the call's
/// header, and longer arrays go along the topology.
class ExactReduction final : public Summation {
 public:
  ExactReduction(const Team& team, Reduction reduction, const Shape& shape, std::size_t most_shown);

  [[nodiscard]] std::size_t shown_bytes() const noexcept override { return all_reduce_ ? 0 : bytes_; }
  void take_shown(std::span<const std::byte* const> values) override { shown_ = values; }
  Task run(Call& call, std::byte* data, double mean, SumContext context) override;
  [[nodiscard]] std::size_t memory_bytes() const noexcept override {
    return all_reduce_ ? all_reduce_->held_bytes() : 0;
  }

 private:
  Reduction reduction_;
  DType dtype_;
  std::size_t bytes_;
  std::unique_ptr<InPlaceCodec> codec_;
  std::optional<AllReduce> all_reduce_;
  std::span<const std::byte* const> shown_;
};

}  // namespace gossamer
