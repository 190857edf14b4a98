#include "lib/plan/levels/group_sum.hpp"

#include "lib/engine/data_error.hpp"

namespace gossamer {

GroupSum::GroupSum(const Shape& shape, std::size_t shares, std::size_t place)
    : each_(elements_per_share(shape, shares)),
      rest_(shape.count() - each_ * shares),
      offset_(share_range(shape, shares, place).offset),
      share_(share_shape(shape, shares, place)) {}

void GroupSum::expect_finite(const Call& call, bool finite) {
  if (!finite) fail_for_sum(call.name());
}

}  // namespace gossamer
