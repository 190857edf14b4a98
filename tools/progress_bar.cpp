#include "tools/progress_bar.hpp"

#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cstddef>
#include <cstdio>
#include <string>

#include "base/sentence.hpp"

namespace gossamer::tools {
namespace {

constexpr const char* kEraseLine = "\r\033[K";

std::size_t terminal_columns() {
  winsize size{};
  return ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 ? size.ws_col : 80;
}

}  // namespace

ProgressBar::ProgressBar() : has_terminal_(isatty(STDERR_FILENO) == 1) {}

ProgressBar::~ProgressBar() {
  if (has_terminal_) std::fputs(kEraseLine, stderr);
}

void ProgressBar::show(std::string_view activity, double done) const {
  if (!has_terminal_) return;
  constexpr std::size_t kCells = 30;
  const auto full = std::min(static_cast<std::size_t>(done * kCells), kCells);
  const std::string line = sentence("[", std::string(full, '#'), std::string(kCells - full, '.'), "] ",
                                    static_cast<int>(100 * done), " % ", activity);
  // A line that wraps could not be erased.
  std::fprintf(stderr, "%s%s", kEraseLine, line.substr(0, terminal_columns() - 1).c_str());
}

}  // namespace gossamer::tools
