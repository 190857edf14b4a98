#pragma once

#include <string>
#include <string_view>

namespace gossamer {

/// Names the keys in which two texts of Config::common() differ: those of `rank` and of rank 0.
[[nodiscard]] std::string difference_of_configurations(std::size_t rank, std::string_view theirs,
                                                       std::string_view first);

}  // namespace gossamer
