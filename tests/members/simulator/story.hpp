#pragma once

#include <string>
#include <vector>

#include "tests/members/simulator/timeline.hpp"

namespace gossamer::faults {

/// What has happened in a run: the faults, the library's lines, and the ends of processes.
class Story {
 public:
  explicit Story(const Timeline& timeline) noexcept : timeline_(timeline) {}

  void tell(std::string text) { lines_.push_back({timeline_.now(), std::move(text), false}); }
  /// Only the whole story has such a line.
  void add_detail(std::string text) { lines_.push_back({timeline_.now(), std::move(text), true}); }
  /// The short story has no details, and lacks its middle if it would fill a screen.
  void print(bool is_whole) const;
  /// Two runs have the same digest if they have gone alike.
  [[nodiscard]] std::uint64_t digest() const noexcept;

 private:
  struct Line {
    Time time;
    std::string text;
    bool is_detail;
  };

  const Timeline& timeline_;
  std::vector<Line> lines_;
};

}  // namespace gossamer::faults
