#include "lib/plan/sums/host_sum.hpp"

namespace gossamer {
namespace {

// Shares may be cut anywhere: rows need not stay together.
Shape flat(const Shape& shape) {
  return {shape.dtype, {shape.count()}};
}

}  // namespace

HostSum::HostSum(const Team& team, std::shared_ptr<HostBoard> board, const Shape& shape)
    : board_(std::move(board)), sum_(board_, flat(shape)), nonfinite_is_error_(team.config.nonfinite_is_error) {
  const std::vector<RankDimension>& between = board_->group().between;
  if (!between.empty()) between_.emplace(team, team.shortcuts.for_sum(between, sum_.share().bytes()), sum_.share());
}

Task HostSum::run(Call& call, std::byte* data, double mean, StepContext /*context*/) {
  if (board_->group().hosts == 1) return sum_.all_reduce(call, data, mean, nonfinite_is_error_);
  return sum_between_hosts(call, data, mean);
}

Task HostSum::sum_between_hosts(Call& call, std::byte* data, double mean) {
  std::byte* const share = data + sum_.offset() * size_of(sum_.share().dtype);
  co_await sum_.reduce_scatter(call, data, share, mean);
  call.traffic += sum_.traffic();
  bool finite = true;
  try {
    if (between_) co_await between_->run(call, share, 1, {});
  } catch (const Error& error) {
    if (error.status() != Status::numeric) throw;
    finite = false;  // perhaps only in the shares of this place: the other ranks of the host must hear of it
  }
  co_await sum_.all_gather(call, share, data, finite);
}

std::size_t HostSum::memory_bytes() const noexcept {
  return board_->memory_bytes() + (between_ ? between_->memory_bytes() : 0);
}

}  // namespace gossamer
