#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace gossamer {

/// Shows on a terminal how many bytes have come, in one line that is gone again at the end. Writes nothing to a file or
/// a pipe.
class ProgressBar {
 public:
  /// `title` must outlive the bar.
  explicit ProgressBar(std::string_view title, int fd = 2) noexcept : title_(title), fd_(fd) {}
  ~ProgressBar() { hide(); }
  ProgressBar(ProgressBar&&) = delete;

  /// `done` is at most `total`, which is not 0.
  void show(std::uint64_t done, std::uint64_t total);
  void hide() noexcept;
  [[nodiscard]] bool is_shown() const noexcept { return !shown_.empty(); }

 private:
  std::string_view title_;
  int fd_;
  std::string shown_;
};

}  // namespace gossamer
