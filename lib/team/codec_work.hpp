#pragma once

#include <string_view>

namespace gossamer {

/// Seconds that a core needs for each element of an all-reduce by the codec, apart from the messages: the processor
/// time of what a rank of a ring does to its values, over 16 MiB. Takes some milliseconds.
double work_per_element(std::string_view codec);
/// Like work_per_element(), but only for the passes that look for NaN, add the residual, and store the new residual.
double feedback_work_per_element();

}  // namespace gossamer
