// Which specs draw random numbers, and so depend on seed=.
#pragma once

#include <string_view>

namespace gossamer {

/// A program's own codec counts as random, since its callbacks get a seed.
bool is_random_codec(std::string_view spec);
bool is_random_topology(std::string_view spec);
bool is_random_mixing(std::string_view spec);

}  // namespace gossamer
