#include "lib/plan/sums/gathered_sum.hpp"

#include "compress/kernels/kernels.hpp"
#include "lib/collectives/record_merge.hpp"
#include "lib/engine/data_error.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kMostBytes =
    32 * 1024;  // of all ranks together: a slow network takes as long for them as for a step
constexpr std::size_t kMostMergedBytes = 512;

}  // namespace

std::size_t GatheredSum::most_bytes(int ranks) noexcept {
  const auto count = static_cast<std::size_t>(ranks);
  return merges_records(count) ? kMostMergedBytes : kMostBytes / count;
}

/// Partial sums of 16 bits could overflow.
bool GatheredSum::suits(const Team& team, const Shape& shape, std::size_t most_shown) noexcept {
  const bool has_partial_sums = merges_records(static_cast<std::size_t>(team.size));
  return shape.bytes() <= most_shown && !(has_partial_sums && size_of(shape.dtype) <= 2);
}

GatheredSum::GatheredSum(const Team& team, const Shape& shape)
    : dtype_(shape.dtype), bytes_(shape.bytes()), nonfinite_is_error_(team.config.nonfinite_is_error) {}

/// All ranks add in the same order, and so get the same bits.
Task GatheredSum::run(Call& call, std::byte* data, double mean, SumContext /*context*/) {
  const bool finite = kernels::sum(dtype_, values_, mean, {data, bytes_}, nullptr);
  if (finite || !nonfinite_is_error_) return {};
  fail_for_sum(call.name());
}

}  // namespace gossamer
