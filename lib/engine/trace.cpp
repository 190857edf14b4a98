#include "lib/engine/trace.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "base/descriptors.hpp"
#include "base/json.hpp"
#include "base/number.hpp"

namespace gossamer {

Trace::Trace(const std::string& file, int rank, const Log& log, int number) : log_(log), rank_(rank), number_(number) {
  for (;; ++number_) {
    path_ = sentence(file, number_ == 1 ? "" : sentence("-", number_), ".", rank, ".json");
    file_ = Fd(::open(path_.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0666));  // not emptied before the lock
    if (!file_.valid()) fail(Status::system, "trace=", file, ": cannot write ", path_, ": ", std::strerror(errno));
    // A file system without locks gives another error.
    if (flock(file_.get(), LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) break;
  }
  if (ftruncate(file_.get(), 0) != 0 && errno != EINVAL) {  // EINVAL: a pipe or a device
    fail(Status::system, "trace=", file, ": cannot empty the file of rank ", rank, ": ", std::strerror(errno));
  }
  append("[\n");
}

/// Viewers also open a file that lacks the last bracket.
Trace::~Trace() {
  write_without_signals(file_.get(), "\n]\n");
  flock(file_.get(), LOCK_UN);  // a forked child would keep the lock
}

/// The text goes into no buffer, so that a program that hangs and is killed leaves its calls behind.
void Trace::append(std::string_view text) {
  if (has_ended_) return;
  if (const int error = write_without_signals(file_.get(), text)) {
    has_ended_ = true;
    static_cast<void>(!ftruncate(file_.get(), static_cast<off_t>(bytes_)));  // Half an event would spoil the file.
    log_.warn("trace=: cannot write ", path_, ": ", std::strerror(error), ". The trace lacks all further calls");
  }
  bytes_ += text.size();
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
      std::exchange(first_, false) ? "" : ",\n", R"({"name":)", json_text(sentence(operation, ' ', call.name())),
      R"(,"ph":"X","pid":)", rank_, R"(,"tid":)", free_track(from, end), R"(,"ts":)", microseconds(from), R"(,"dur":)",
      microseconds(end - from), R"(,"args":{"bytes_sent":)", call.traffic.sent, R"(,"bytes_received":)",
      call.traffic.received, R"(,"encode_us":)", fixed(call.time.encode * 1e6, 1), R"(,"reduce_us":)",
      fixed(call.time.reduce * 1e6, 1), R"(,"decode_us":)", fixed(call.time.decode * 1e6, 1), "}}");
  append(event);
}

}  // namespace gossamer
