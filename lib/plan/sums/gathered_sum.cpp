#include "lib/plan/sums/gathered_sum.hpp"

#include "compress/kernels/kernels.hpp"
#include "lib/engine/agreement.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kMostBytes =
    32 * 1024;  // of all ranks together: a slow network takes as long for them as for a step

}  // namespace

std::size_t GatheredSum::most_bytes(int ranks) noexcept {
  return kMostBytes / static_cast<std::size_t>(ranks);
}

bool GatheredSum::suits(const World& world, const Shape& shape) noexcept {
  const bool by_messages = world.board == nullptr || world.board->group().hosts > 1;
  const std::size_t most = world.shown_bytes.value_or(most_bytes(world.size));
  return by_messages && world.all_dimensions == nullptr && world.size > 1 && shape.bytes() <= most;
}

GatheredSum::GatheredSum(const World& world, const Shape& shape)
    : dtype_(shape.dtype), bytes_(shape.bytes()), nonfinite_is_error_(world.nonfinite_is_error) {}

/// All ranks add in the same order, and so get the same bits.
Task GatheredSum::run(Call& call, std::byte* data, double mean, StepContext /*context*/) {
  const bool finite = kernels::sum(dtype_, values_, mean, {data, bytes_}, nullptr);
  if (finite || !nonfinite_is_error_) return {};
  fail_for_sum(call.name());
}

}  // namespace gossamer
