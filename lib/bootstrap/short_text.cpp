#include "lib/bootstrap/short_text.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <fstream>

#include "base/deadline.hpp"
#include "base/error.hpp"
#include "base/text.hpp"
#include "net/socket.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kBytesAroundText = 1024;  // of byte order mark, blanks and line ends

/// `bytes`: the first `most` + kBytesAroundText of a file.
std::string short_text_in(std::string_view bytes, std::size_t most, std::string_view what) {
  if (bytes.starts_with("\xFF\xFE") || bytes.starts_with("\xFE\xFF") || bytes.find('\0') != std::string::npos) {
    fail(Status::argument, what, " is in UTF-16, or no text: save it as UTF-8");
  }
  constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
  std::string text(trimmed(bytes.substr(bytes.starts_with(kByteOrderMark) ? kByteOrderMark.size() : 0)));
  if (text.size() > most || bytes.size() == most + kBytesAroundText) {
    fail(Status::argument, what, " has more than ", most, " bytes");
  }
  return text;
}

}  // namespace

std::string read_short_text(const std::string& file, std::size_t most, std::string_view what) {
  std::error_code error;
  if (!std::filesystem::is_regular_file(file, error)) {
    fail(Status::argument, what, error ? " cannot be read: " + error.message() : " is no regular file");
  }
  std::ifstream stream(file, std::ios::binary);
  if (!stream) fail(Status::argument, what, " cannot be read: ", errno_text(errno));
  std::string bytes(most + kBytesAroundText, '\0');
  stream.read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
  bytes.resize(static_cast<std::size_t>(stream.gcount()));
  return short_text_in(bytes, most, what);
}

std::string read_short_text_from_pipe(const std::string& file, std::size_t most, std::string_view what,
                                      double seconds) {
  const Fd pipe(::open(file.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  if (!pipe.valid()) fail(Status::argument, what, " cannot be read: ", errno_text(errno));
  const Deadline deadline = Deadline::in(seconds);
  std::string bytes(most + kBytesAroundText, '\0');
  std::size_t filled = 0;
  while (filled < bytes.size()) {
    if (deadline.expired()) fail(Status::argument, what, " is a pipe that nobody has ended within ", seconds, " s");
    // Before a writer has opened a named pipe, read() would report its end.
    pollfd readable{pipe.get(), POLLIN, 0};
    wait_for({&readable, 1}, deadline.remaining_seconds());
    if (readable.revents == 0) continue;
    const ssize_t count = ::read(pipe.get(), bytes.data() + filled, bytes.size() - filled);
    if (count == 0) break;
    if (count > 0) filled += static_cast<std::size_t>(count);
  }
  bytes.resize(filled);
  return short_text_in(bytes, most, what);
}

}  // namespace gossamer
