#include "tests/members/simulator/story.hpp"

#include <cstdio>

#include "base/philox.hpp"

namespace gossamer::faults {

void Story::print(bool is_whole) const {
  constexpr std::size_t kLinesAtEachEnd = 20;
  std::vector<Line> shown = lines_;
  std::erase_if(shown, [&](const Line& line) { return line.is_detail && !is_whole; });
  for (std::size_t i = 0; i < shown.size(); ++i) {
    if (is_whole || i < kLinesAtEachEnd || i + kLinesAtEachEnd >= shown.size()) {
      std::printf("%9.4f s  %s\n", seconds_of(shown[i].time), shown[i].text.c_str());
    } else if (i == kLinesAtEachEnd) {
      std::puts("             …");
    }
  }
}

std::uint64_t Story::digest() const noexcept {
  std::uint64_t hash = timeline_.planned();
  for (const Line& line : lines_) {
    hash = fnv1a(line.text.data(), line.text.size(), hash + static_cast<std::uint64_t>(line.time.count()));
  }
  return hash;
}

}  // namespace gossamer::faults
