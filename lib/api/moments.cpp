#include "lib/api/guard.hpp"
#include "lib/outer/second_moments.hpp"

using namespace gossamer;

namespace {

SecondMoments moments_of(const goss_moments* given) {
  const goss_moments& moments = required(given, "moments");
  if (moments.rows > 0 && moments.columns > 0) required(static_cast<std::byte*>(moments.values), "values");
  return {dtype_of(moments.dtype), moments.rows, moments.columns, moments.values};
}

}  // namespace

goss_status goss_moments_due(const goss_comm* comm, uint64_t steps, int* due) {
  return guard([&] { required(due, "due") = are_moments_due(comm_of(comm).team().config.gossip(), steps) ? 1 : 0; });
}

size_t goss_moments_count(size_t rows, size_t columns) {
  return count_of_sums(rows, columns);
}

goss_status goss_moments_sum(const goss_moments* moments, double weight, uint16_t* sums) {
  return guard([&] {
    const SecondMoments array = moments_of(moments);
    take_sums(array, weight, {&required(sums, "sums"), count_of_sums(array.rows, array.columns)});
  });
}

goss_status goss_moments_fit(const goss_moments* moments, const uint16_t* own, const uint16_t* all, int ranks) {
  return guard([&] {
    const SecondMoments array = moments_of(moments);
    if (ranks < 1) fail(Status::argument, "ranks is ", ranks, ", and must be at least 1");
    const std::size_t count = count_of_sums(array.rows, array.columns);
    fit_to_sums(array, {&required(own, "own"), count}, {&required(all, "all"), count}, ranks);
  });
}
