#pragma once

#include <string>
#include <string_view>

/// The names of tensors, hosts and files may have any bytes.
namespace gossamer {

/// Returns valid UTF-8 with a space for each control character, and U+FFFD for bytes that are not UTF-8. The result
/// neither ends a line nor commands a terminal.
std::string as_line(std::string_view text);

/// Changes only the letters A to Z, in any locale.
std::string in_lower_case(std::string text);

}  // namespace gossamer
