#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "compress/codec.hpp"

namespace gossamer {

/// make_codec() for a spec that is meant for many tensors, and not for this one in particular. It gives `identity` if
/// the codec does not take the shape, or would send more than the tensor has. `reason`, unless null, then gets the
/// reason. Throws `argument` for what is wrong whatever the shape.
CodecChoice make_common_codec(std::string_view spec, const Shape& shape, std::size_t min_compress,
                              std::string* reason = nullptr);

}  // namespace gossamer
