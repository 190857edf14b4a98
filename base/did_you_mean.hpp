#pragma once

#include <span>
#include <string>
#include <string_view>

namespace gossamer {

/// The known name that `typed` was probably meant to be, or an empty text. Case does not count, and '-' counts as '_'.
/// One slip is forgiven for every three letters, and two at most: a letter too many, missing, wrong or swapped.
[[nodiscard]] std::string_view nearest_name(std::string_view typed, std::span<const std::string_view> known);

/// " (did you mean 'int8'?)", or an empty text if no name is near.
[[nodiscard]] std::string did_you_mean(std::string_view typed, std::span<const std::string_view> known);

}  // namespace gossamer
