#include "lib/plan/sums/piggyback_sum.hpp"

#include "lib/engine/data_error.hpp"

namespace gossamer {

Task PiggybackSum::prepare(Call& /*call*/, const std::byte* data) {
  piggyback_.load(dtype_, {data, bytes_});
  return {};
}

Task PiggybackSum::run(Call& call, std::byte* data, double mean, SumContext /*context*/) {
  const MutableBytes values(data, bytes_);
  co_await piggyback_.finish(call, values, mean);
  if (nonfinite_is_error_ && !piggyback_.is_finite(values)) fail_for_sum(call.name());
}

}  // namespace gossamer
