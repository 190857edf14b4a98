#include "lib/plan/levels/group_sum.hpp"

#include <algorithm>

#include "lib/engine/agreement.hpp"

namespace gossamer {
namespace {

/// Elements that stay together in one share.
std::size_t grain_of(const Shape& shape) {
  if (shape.dims.size() < 2) return 1;
  return std::max<std::size_t>(shape.count() / std::max<std::size_t>(shape.dims.front(), 1), 1);
}

/// Elements that every share has.
std::size_t each_of(const Shape& shape, std::size_t shares) {
  return shape.count() / shares / grain_of(shape) * grain_of(shape);
}

}  // namespace

Shape GroupSum::share_of(const Shape& shape, std::size_t shares, std::size_t place) {
  Shape share = shape;
  const std::size_t count = range_of(shape, shares, place).count;
  if (share.dims.size() < 2) {
    share.dims = {count};
  } else {
    share.dims.front() = count / grain_of(shape);
  }
  return share;
}

ElementRange GroupSum::range_of(const Shape& shape, std::size_t shares, std::size_t place) {
  if (place >= shares) return {shape.count(), 0};
  const std::size_t each = each_of(shape, shares);
  return {each * place, place + 1 < shares ? each : shape.count() - each * place};
}

GroupSum::GroupSum(const Shape& shape, std::size_t shares, std::size_t place)
    : each_(each_of(shape, shares)),
      rest_(shape.count() - each_ * shares),
      offset_(range_of(shape, shares, place).offset),
      share_(share_of(shape, shares, place)) {}

void GroupSum::expect_finite(const Call& call, bool finite) {
  if (!finite) fail_for_sum(call.name());
}

}  // namespace gossamer
