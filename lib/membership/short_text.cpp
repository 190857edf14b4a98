#include "lib/membership/short_text.hpp"

#include <cerrno>
#include <filesystem>
#include <fstream>

#include "base/error.hpp"
#include "lib/membership/net/socket.hpp"

namespace gossamer {

std::string read_short_text(const std::string& file, std::size_t most, std::string_view what) {
  std::error_code error;
  if (!std::filesystem::is_regular_file(file, error)) {
    fail(Status::argument, what, error ? " cannot be read: " + error.message() : " is no regular file");
  }
  std::ifstream stream(file, std::ios::binary);
  if (!stream) fail(Status::argument, what, " cannot be read: ", errno_text(errno));
  std::string text(most + 1, '\0');
  text.resize(static_cast<std::size_t>(stream.read(text.data(), static_cast<std::streamsize>(text.size())).gcount()));
  if (text.size() > most) fail(Status::argument, what, " has more than ", most, " bytes");
  if (text.starts_with("\xFF\xFE") || text.starts_with("\xFE\xFF") || text.find('\0') != std::string::npos) {
    fail(Status::argument, what, " is in UTF-16, or no text: save it as UTF-8");
  }
  constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
  return text.starts_with(kByteOrderMark) ? text.substr(kByteOrderMark.size()) : text;
}

std::string trimmed(std::string_view text) {
  constexpr std::string_view kBlanks = " \t\r\n";
  const std::size_t first = text.find_first_not_of(kBlanks);
  if (first == std::string_view::npos) return {};
  return std::string(text.substr(first, text.find_last_not_of(kBlanks) + 1 - first));
}

}  // namespace gossamer
