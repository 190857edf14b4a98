#include "lib/engine/trace.hpp"

#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "base/number.hpp"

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

/// `text` within a JSON string. Tensor names come from the user and may have quotes, backslashes or control characters.
/// Bytes that are not UTF-8 count as Latin-1.
std::string escaped(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    const auto first = static_cast<unsigned char>(text.front());
    const std::size_t length = length_in_utf8(text);
    if (first == '"' || first == '\\') out += '\\';
    if (length == 0) {
      out += {static_cast<char>(0xC0 | first >> 6), static_cast<char>(0x80 | (first & 0x3F))};
    } else {
      out += first < 0x20 ? " " : text.substr(0, length);
    }
    text.remove_prefix(std::max<std::size_t>(length, 1));
  }
  return out;
}

}  // namespace

Trace::Trace(const std::string& file, int rank, int number) : rank_(rank), number_(number) {
  for (;; ++number_) {
    const std::string path = sentence(file, number_ == 1 ? "" : sentence("-", number_), ".", rank, ".json");
    file_.reset(std::fopen(path.c_str(), "ae"));  // not emptied before it is locked
    if (!file_) fail(Status::system, "trace=", file, ": cannot write ", path, ": ", std::strerror(errno));
    // A file system without locks gives another error.
    if (flock(fileno(file_.get()), LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) break;
  }
  if (ftruncate(fileno(file_.get()), 0) != 0 && errno != EINVAL) {  // EINVAL: a pipe or a device
    fail(Status::system, "trace=", file, ": cannot empty the file of rank ", rank, ": ", std::strerror(errno));
  }
  std::fputs("[\n", file_.get());
}

Trace::~Trace() {
  std::fputs("\n]\n", file_.get());
  std::fflush(file_.get());
  flock(fileno(file_.get()), LOCK_UN);  // a forked child would keep the lock
}

std::size_t Trace::free_track(Ticks start, Ticks end) {
  const auto track = std::ranges::find_if(track_ends_, [&](Ticks last) { return last < start; });
  const auto number = static_cast<std::size_t>(track - track_ends_.begin());
  if (track == track_ends_.end()) track_ends_.emplace_back();
  track_ends_[number] = end;
  return number;
}

void Trace::call(const char* operation, const Call& call, Clock::time_point start) {
  const auto from = std::chrono::floor<Ticks>(start - origin_);
  const auto end = std::chrono::floor<Ticks>(Clock::now() - origin_);
  const auto microseconds = [](Ticks time) { return sentence(time.count() / 10, '.', time.count() % 10); };
  std::lock_guard lock(mutex_);
  const std::string event = sentence(
      std::exchange(first_, false) ? "" : ",\n", R"({"name":")", operation, ' ', escaped(call.name()),
      R"(","ph":"X","pid":)", rank_, R"(,"tid":)", free_track(from, end), R"(,"ts":)", microseconds(from), R"(,"dur":)",
      microseconds(end - from), R"(,"args":{"bytes_sent":)", call.traffic.sent, R"(,"bytes_received":)",
      call.traffic.received, R"(,"encode_us":)", fixed(call.time.encode * 1e6, 1), R"(,"reduce_us":)",
      fixed(call.time.reduce * 1e6, 1), R"(,"decode_us":)", fixed(call.time.decode * 1e6, 1), "}}");
  std::fputs(event.c_str(), file_.get());
  std::fflush(file_.get());  // a program that hangs and is killed leaves its calls behind
}

}  // namespace gossamer
