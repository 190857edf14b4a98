#pragma once

#include <optional>

#include "lib/plan/levels/memory_sum.hpp"
#include "lib/plan/sums/summation.hpp"

namespace gossamer {

/// Returns `choice` without all that outlives a call. That includes reduce=auto: its measured densities lengthen the
/// records that ranks compare, and ranks with different codecs could not read each other's.
CodecChoice without_memory(CodecChoice choice) noexcept;

/// The sum where ranks share memory, if nothing is remembered between calls. The ranks of a host sum in that memory,
/// and each rank sums its share with the other hosts by messages. One comparison of headers serves both parts.
class HostSum final : public Summation {
 public:
  /// `lossy_codec` compresses the shares, and must take the shape of each. If it is empty, the sum is exact.
  HostSum(const Team& team, std::shared_ptr<HostBoard> board, const Shape& shape, std::string_view lossy_codec = {});

  [[nodiscard]] bool can_take(const std::byte* data) override;
  Task prepare(Call& call, const std::byte* data) override { return sum_.prepare(call, data); }
  Task run(Call& call, std::byte* data, double mean, SumContext context) override;
  [[nodiscard]] bool exact() const noexcept override { return !state_; }
  [[nodiscard]] MemorySum* in_memory() noexcept override {
    return board_->group().hosts == 1 && exact() ? &sum_ : nullptr;
  }
  [[nodiscard]] std::size_t memory_bytes() const noexcept override;

 private:
  Task sum_between_hosts(Call& call, std::byte* data, double mean, SumContext context);

  std::shared_ptr<HostBoard> board_;
  SumRanks ranks_;  // These ranks have the same share on their hosts.
  std::size_t bytes_;
  MemorySum sum_;
  std::optional<TensorState> state_;    // Only a lossy codec has a state.
  std::unique_ptr<Summation> between_;  // It is null on one host, and for a rank without a share.
  std::vector<std::byte> share_;        // A lossy codec's share lies here, since a refused sum changes no data.
};

}  // namespace gossamer
