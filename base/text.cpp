#include "base/text.hpp"

#include <boost/nowide/utf/convert.hpp>

#include <algorithm>
#include <fstream>

namespace gossamer {

std::string as_line(std::string_view text) {
  using boost::nowide::utf::convert_string;
  std::u32string letters = convert_string<char32_t>(text.data(), text.data() + text.size());
  for (char32_t& letter : letters) {
    if (letter < 0x20 || (letter >= 0x7F && letter <= 0x9F)) letter = ' ';
  }
  return convert_string<char>(letters.data(), letters.data() + letters.size());
}

std::string in_lower_case(std::string text) {
  for (char& letter : text) {
    if (letter >= 'A' && letter <= 'Z') letter = static_cast<char>(letter - 'A' + 'a');
  }
  return text;
}

std::vector<std::string_view> split(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  for (std::size_t start = 0; start <= text.size();) {
    const std::size_t end = std::min(text.find(separator, start), text.size());
    if (end > start) parts.push_back(text.substr(start, end - start));
    start = end + 1;
  }
  return parts;
}

std::string_view trimmed(std::string_view text, std::string_view blanks) {
  const std::size_t start = std::min(text.find_first_not_of(blanks), text.size());
  return text.substr(start, text.find_last_not_of(blanks) + 1 - start);
}

std::string first_line(const std::string& path) {
  std::string line;
  std::getline(std::ifstream(path), line);
  return line;
}

}  // namespace gossamer
