#include "lib/state/shares.hpp"

#include <algorithm>

#include "base/error.hpp"
#include "compress/codec.hpp"

namespace gossamer {
namespace {

/// Elements that stay together in one share.
std::size_t grain_of(const Shape& shape) {
  if (shape.dims.size() < 2) return 1;
  return std::max<std::size_t>(shape.count() / std::max<std::size_t>(shape.dims.front(), 1), 1);
}

}  // namespace

std::size_t elements_per_share(const Shape& shape, std::size_t shares) {
  return shape.count() / shares / grain_of(shape) * grain_of(shape);
}

Shape share_shape(const Shape& shape, std::size_t shares, std::size_t place) {
  Shape share = shape;
  const std::size_t count = share_range(shape, shares, place).count;
  if (share.dims.size() < 2) {
    share.dims = {count};
  } else {
    share.dims.front() = count / grain_of(shape);
  }
  return share;
}

std::string codec_of_shares(const std::string& codec, const Shape& shape, std::size_t shares) {
  try {
    for (const std::size_t place : {std::size_t{0}, shares - 1}) {
      static_cast<void>(make_codec(codec, share_shape(shape, shares, place)));
    }
  } catch (const Error& error) {
    if (error.status() != Status::argument) throw;
    return "identity";
  }
  return codec;
}

ElementRange share_range(const Shape& shape, std::size_t shares, std::size_t place) {
  if (place >= shares) return {shape.count(), 0};
  const std::size_t each = elements_per_share(shape, shares);
  return {each * place, place + 1 < shares ? each : shape.count() - each * place};
}

}  // namespace gossamer
