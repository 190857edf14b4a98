#pragma once

#include <cstddef>
#include <string>
#include <string_view>

/// Small text files that users write.
namespace gossamer {

/// The text of a file, without a byte order mark, and without blanks and line ends around it. Throws `argument` if it
/// is no regular file, if the text has more than `most` bytes, or is in UTF-16. `what`: the file, for these sentences,
/// which have nothing of its text.
std::string read_short_text(const std::string& file, std::size_t most, std::string_view what);
/// The same of a pipe, which its writer must close within `seconds`.
std::string read_short_text_from_pipe(const std::string& file, std::size_t most, std::string_view what, double seconds);

}  // namespace gossamer
