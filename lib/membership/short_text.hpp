#pragma once

#include <cstddef>
#include <string>
#include <string_view>

/// Small text files that users write.
namespace gossamer {

/// The text of a file, without a byte order mark. Throws `argument` if it is no regular file, has more than `most`
/// bytes or is in UTF-16. `what`: the file, for these sentences, which have nothing of its text.
std::string read_short_text(const std::string& file, std::size_t most, std::string_view what);

/// Without blanks and line ends at both ends.
std::string trimmed(std::string_view text);

}  // namespace gossamer
