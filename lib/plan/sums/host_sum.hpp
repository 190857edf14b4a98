#pragma once

#include <optional>

#include "lib/plan/levels/memory_sum.hpp"
#include "lib/plan/sums/exact_sum.hpp"

namespace gossamer {

/// The sum of uncompressed values where ranks share memory: they sum there, and each exchanges its share with the other
/// hosts by messages.
class HostSum final : public Summation {
 public:
  HostSum(const Team& team, std::shared_ptr<HostBoard> board, const Shape& shape);

  Task prepare(Call& call, const std::byte* data) override { return sum_.prepare(call, data); }
  Task run(Call& call, std::byte* data, double mean, StepContext context) override;
  [[nodiscard]] bool exact() const noexcept override { return true; }
  [[nodiscard]] bool on_host() const noexcept override { return true; }
  [[nodiscard]] std::size_t memory_bytes() const noexcept override;

 private:
  Task sum_between_hosts(Call& call, std::byte* data, double mean);

  std::shared_ptr<HostBoard> board_;
  MemorySum sum_;
  bool nonfinite_is_error_;
  std::optional<ExactSum> between_;  // empty on one host, and for a rank without a share
};

}  // namespace gossamer
