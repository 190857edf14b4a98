#include "base/progress_bar.hpp"

#include <unistd.h>

#include "base/sentence.hpp"

namespace gossamer {
namespace {

/// A bar that cannot be drawn must not fail the call that draws it.
void draw_on_terminal(int fd, std::string_view text) noexcept {
  [[maybe_unused]] const ssize_t written = ::write(fd, text.data(), text.size());
}

}  // namespace

void ProgressBar::show(std::uint64_t done, std::uint64_t total) {
  constexpr std::size_t kWidth = 20;
  if (isatty(fd_) == 0) return;
  const auto megabytes = [](std::uint64_t bytes) { return fixed(static_cast<double>(bytes) / 1e6, 1); };
  std::string bar(static_cast<std::size_t>(done * kWidth / total), '#');
  bar.resize(kWidth, '.');
  std::string line = sentence("\r", title_, " [", bar, "] ", megabytes(done), " of ", megabytes(total), " MB\x1b[K");
  if (line != shown_) draw_on_terminal(fd_, line);
  shown_ = std::move(line);
}

void ProgressBar::hide() noexcept {
  if (is_shown()) draw_on_terminal(fd_, "\r\x1b[K");
  shown_.clear();
}

}  // namespace gossamer
