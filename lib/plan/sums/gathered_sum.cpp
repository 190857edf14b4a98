#include "lib/plan/sums/gathered_sum.hpp"

#include "compress/kernels/kernels.hpp"
#include "lib/engine/data_error.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kMostBytes =
    32 * 1024;  // of all ranks together: a slow network takes as long for them as for a step

}  // namespace

std::size_t GatheredSum::most_bytes(int ranks) noexcept {
  return kMostBytes / static_cast<std::size_t>(ranks);
}

GatheredSum::GatheredSum(const Team& team, const Shape& shape)
    : dtype_(shape.dtype), bytes_(shape.bytes()), nonfinite_is_error_(team.config.nonfinite_is_error) {}

/// All ranks add in the same order, and so get the same bits.
Task GatheredSum::run(Call& call, std::byte* data, double mean, StepContext /*context*/) {
  const bool finite = kernels::sum(dtype_, values_, mean, {data, bytes_}, nullptr);
  if (finite || !nonfinite_is_error_) return {};
  fail_for_sum(call.name());
}

}  // namespace gossamer
