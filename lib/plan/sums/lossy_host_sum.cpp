#include "lib/plan/sums/lossy_host_sum.hpp"

#include "compress/kernels/kernels.hpp"

namespace gossamer {

CodecChoice without_memory(CodecChoice choice) noexcept {
  choice.automatic = false;
  choice.error_feedback = false;
  choice.dense_calls = 0;
  return choice;
}

LossyHostSum::LossyHostSum(const Team& team, std::shared_ptr<HostBoard> board, const Shape& shape,
                           const std::string& codec)
    : board_(std::move(board)),
      ranks_{team, board_->group().between},
      bytes_(shape.bytes()),
      sum_(board_, shape),
      choice_(without_memory(make_codec(codec, sum_.share()))),
      state_(sum_.share(), choice_, ranks_.summed()),
      between_(make_summation(ranks_, nullptr, sum_.share(), state_, 0)),
      values_(sum_.share().bytes()) {}

bool LossyHostSum::can_take(const std::byte* data) {
  return kernels::all_finite(sum_.share().dtype, {data, bytes_});
}

Task LossyHostSum::run(Call& call, std::byte* data, double mean, StepContext context) {
  context.ranks = ranks_.size();  // summands between the hosts, by which codecs scale and clip
  state_.reset_codec();
  co_await sum_.reduce_scatter(call, data, values_.data(), mean);
  bool finite = true;
  try {
    if (!ranks_.dimensions.empty()) co_await between_->run(call, values_.data(), 1, context);
  } catch (const Error& error) {
    if (error.status() != Status::numeric) throw;
    finite = false;  // perhaps only in the shares of this place: the other ranks of the host must hear of it
  }
  co_await sum_.all_gather(call, values_.data(), data, finite);
}

}  // namespace gossamer
