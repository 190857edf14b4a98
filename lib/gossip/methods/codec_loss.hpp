#pragma once

#include <string_view>

#include "base/dtype.hpp"

namespace gossamer {

/// ‖Q(v) − v‖ / ‖v‖ for about normally distributed v of this standard deviation, in the second call on a codec: the
/// first one of some is uncompressed. The same on all ranks.
double loss_of(std::string_view codec, const Shape& tensor, float deviation);

/// Whether that loss is above `most`. It counts as such if the codec's options do not fit a sample of the tensor.
bool loses_more_than(double most, std::string_view codec, const Shape& tensor, float deviation);

/// The part of ‖v‖² that the best multiple of Q(v) keeps, for the same v. The part is 0 if the codec sends nothing, or
/// if its options do not fit a sample of the tensor.
double contraction_of(std::string_view codec, const Shape& tensor, float deviation);

/// The standard deviations of typical weights, and of typical steps.
inline constexpr float kTypicalWeight = 0.05F;
inline constexpr float kTypicalStep = 0x1p-10F;

}  // namespace gossamer
