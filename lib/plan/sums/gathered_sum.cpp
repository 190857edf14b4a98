#include "lib/plan/sums/gathered_sum.hpp"

#include "compress/kernels/kernels.hpp"
#include "lib/engine/data_error.hpp"

namespace gossamer {

GatheredSum::GatheredSum(const Team& team, const Shape& shape)
    : dtype_(shape.dtype), bytes_(shape.bytes()), nonfinite_is_error_(team.config.nonfinite_is_error) {}

/// All ranks add in the same order, and so get the same bits.
Task GatheredSum::run(Call& call, std::byte* data, double mean, SumContext /*context*/) {
  const bool finite = kernels::sum(dtype_, values_, mean, {data, bytes_}, nullptr);
  if (finite || !nonfinite_is_error_) return {};
  fail_for_sum(call.name());
}

}  // namespace gossamer
