#pragma once

#include <string_view>

namespace gossamer::tools {

/// One line on stderr that shows how far some work is, and that disappears with this object. Shows nothing unless
/// stderr is a terminal.
class ProgressBar {
 public:
  ProgressBar();
  ~ProgressBar();
  ProgressBar(ProgressBar&&) = delete;

  /// `done` is from 0 to 1.
  void show(std::string_view activity, double done) const;

 private:
  bool has_terminal_;
};

}  // namespace gossamer::tools
