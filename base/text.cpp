#include "base/text.hpp"

#include <boost/nowide/utf/convert.hpp>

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

}  // namespace gossamer
