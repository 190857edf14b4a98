#pragma once

#include <string>
#include <string_view>
#include <vector>

/// The names of tensors, hosts and files may have any bytes.
namespace gossamer {

/// Returns valid UTF-8 with a space for each control character, and U+FFFD for bytes that are not UTF-8. The result
/// neither ends a line nor commands a terminal.
std::string as_line(std::string_view text);

/// Changes only the letters A to Z, in any locale.
std::string in_lower_case(std::string text);

/// The parts between separators, without the empty ones.
std::vector<std::string_view> split(std::string_view text, char separator);

/// The text without `blanks` at both ends.
std::string_view trimmed(std::string_view text, std::string_view blanks = " \t\r\n");

/// The first line of a file; empty if the file cannot be read.
std::string first_line(const std::string& path);

}  // namespace gossamer
