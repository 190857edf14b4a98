#include "base/text.hpp"

#include <algorithm>

namespace gossamer {
namespace {

/// The bytes of the character with which `text` begins, or 0 if they are not UTF-8 (RFC 3629).
std::size_t length_in_utf8(std::string_view text) noexcept {
  const auto byte = [&](std::size_t i) { return i < text.size() ? static_cast<unsigned char>(text[i]) : 0U; };
  const unsigned first = byte(0);
  if (first < 0x80) return 1;
  if (first < 0xC2 || first > 0xF4) return 0;
  const unsigned least = first == 0xE0 ? 0xA0 : first == 0xF0 ? 0x90 : 0x80;
  const unsigned most = first == 0xED ? 0x9F : first == 0xF4 ? 0x8F : 0xBF;
  if (byte(1) < least || byte(1) > most) return 0;
  const std::size_t length = first < 0xE0 ? 2 : first < 0xF0 ? 3 : 4;
  for (std::size_t i = 2; i < length; ++i) {
    if ((byte(i) & 0xC0) != 0x80) return 0;
  }
  return length;
}

}  // namespace

std::string as_utf8(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    const auto first = static_cast<unsigned char>(text.front());
    const std::size_t length = length_in_utf8(text);
    if (length == 0) out += {static_cast<char>(0xC0 | first >> 6), static_cast<char>(0x80 | (first & 0x3F))};
    out += text.substr(0, length);
    text.remove_prefix(std::max<std::size_t>(length, 1));
  }
  return out;
}

/// The control characters are those below U+0020, and U+007F to U+009F.
std::string as_line(std::string_view text) {
  const std::string valid = as_utf8(text);
  std::string line;
  for (std::string_view rest = valid; !rest.empty();) {
    const std::string_view letter = rest.substr(0, length_in_utf8(rest));
    const bool is_control = letter < " " || (letter >= "\x7F" && letter <= "\xC2\x9F");
    line += is_control ? " " : letter;
    rest.remove_prefix(letter.size());
  }
  return line;
}

std::string in_lower_case(std::string text) {
  for (char& letter : text) {
    if (letter >= 'A' && letter <= 'Z') letter = static_cast<char>(letter - 'A' + 'a');
  }
  return text;
}

}  // namespace gossamer
