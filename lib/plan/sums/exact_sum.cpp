#include "lib/plan/sums/exact_sum.hpp"

namespace gossamer {

ExactSum::ExactSum(const Team& team, const std::vector<RankDimension>& dimensions, const Shape& shape)
    : dtype_(shape.dtype),
      nonfinite_is_error_(team.config.nonfinite_is_error),
      identity_(make_codec("identity", shape).codec),
      all_reduce_(*team.engine,
                  {dimensions,
                   *identity_->stepwise(),
                   shape,
                   {.message_bytes = team.config.message_bytes, .saves_memory = team.shortcuts.are_far()}}) {}

Task ExactSum::run(Call& call, std::byte* data, double mean, SumContext /*context*/) {
  // The sum of 16-bit floats may overflow: for a mean they are divided first.
  const bool divides_first = size_of(dtype_) == 2 && mean != 1;
  const InPlaceCodec& identity = *identity_->stepwise()->in_place();
  const auto divide = [&](Chunk chunk) { identity.rescale(mean, chunk); };
  Operands operands;
  operands.data = data;
  operands.result_scale = divides_first ? 1 : mean;
  operands.check_finite = nonfinite_is_error_;
  if (divides_first) operands.loader = divide;
  co_await all_reduce_.run(call, operands);
}

}  // namespace gossamer
