#include "lib/plan/sums/host_sum.hpp"

#include "compress/kernels/kernels.hpp"

namespace gossamer {
namespace {

/// A single host sends no messages, so all its ranks share the work.
Shares shares_on(const HostGroup& group, const Shape& shape) {
  return group.hosts == 1 ? Shares(shape, group.sharing) : Shares::spread(shape, group.sharing, shape.count());
}

}  // namespace

CodecChoice without_memory(CodecChoice choice) noexcept {
  choice.automatic = false;
  choice.error_feedback = false;
  choice.dense_calls = 0;
  return choice;
}

// Exact shares may be cut anywhere, but a codec needs whole rows.
HostSum::HostSum(const Team& team, std::shared_ptr<HostBoard> board, const Shape& shape, std::string_view lossy_codec)
    : board_(std::move(board)),
      ranks_{team, board_->group().between},
      bytes_(shape.bytes()),
      sum_(board_, shares_on(board_->group(), lossy_codec.empty() ? Shape{shape.dtype, {shape.count()}} : shape)) {
  if (!lossy_codec.empty()) {
    CodecChoice choice = without_memory(make_codec(lossy_codec, sum_.share()));
    state_.emplace(sum_.share(), choice, ranks_.summed());
    share_.resize(sum_.share().bytes());
  }
  if (ranks_.dimensions.empty()) return;
  between_ = make_summation({ranks_, nullptr, sum_.share(), state_ ? &*state_ : nullptr});
}

bool HostSum::can_take(const std::byte* data) {
  return kernels::all_finite(sum_.share().dtype, {data, bytes_});
}

Task HostSum::run(Call& call, std::byte* data, double mean, SumContext context) {
  if (board_->group().hosts == 1) return sum_.all_reduce(call, data, mean, ranks_.team.config.nonfinite_is_error);
  return sum_between_hosts(call, data, mean, context);
}

Task HostSum::sum_between_hosts(Call& call, std::byte* data, double mean, SumContext context) {
  context.step.ranks = ranks_.size();  // Codecs scale and clip by the number of summands.
  if (state_) state_->reset_codec();
  std::byte* const share = state_ ? share_.data() : data + sum_.offset() * size_of(sum_.share().dtype);
  co_await sum_.reduce_scatter(call, data, share, mean);
  if (exact()) call.traffic += sum_.traffic();
  bool finite = true;
  try {
    if (between_) co_await between_->run(call, share, 1, context);
  } catch (const Error& error) {
    if (error.status() != Status::numeric) throw;
    finite = false;  // Perhaps only these shares are not finite, and the other ranks of the host must hear of that.
  }
  co_await sum_.all_gather(call, share, data, finite);
}

std::size_t HostSum::memory_bytes() const noexcept {
  return board_->memory_bytes() + (between_ ? between_->memory_bytes() : 0) + share_.size();
}

}  // namespace gossamer
