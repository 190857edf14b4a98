#pragma once

#include <string>

#include "base/dtype.hpp"
#include "lib/state/element_range.hpp"

/// How a tensor is cut into shares for the ranks of a host, or into fragments. The rows of a matrix stay whole. Saved
/// states depend on these cuts.
namespace gossamer {

/// Every share has so many elements. The last share also has the rest.
std::size_t elements_per_share(const Shape& shape, std::size_t shares);
/// A rank whose `place` is `shares` or more has an empty share.
ElementRange share_range(const Shape& shape, std::size_t shares, std::size_t place);
Shape share_shape(const Shape& shape, std::size_t shares, std::size_t place);
/// The codec for the shares, which is the same on all ranks: `codec`, or "identity" if `codec` refuses some share's
/// shape.
std::string codec_of_shares(const std::string& codec, const Shape& shape, std::size_t shares);

}  // namespace gossamer
