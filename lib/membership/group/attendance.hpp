#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

namespace gossamer::group {

/// That this process takes part in one group of a family. A program may be in several at once, and all its processes
/// make them in the same order. So each group has a number: the lowest that the program does not use at the time.
/// Threads count for themselves, since they may be ranks, unless the environment has made the whole process a rank.
/// For any thread.
class Attendance {
 public:
  /// `family`: see JobIdentity. `is_of_process`: the environment gives this rank. `number`: nothing for the lowest free
  /// one.
  Attendance(std::uint64_t family, bool is_of_process, std::optional<std::size_t> number = std::nullopt);
  ~Attendance();
  Attendance(Attendance&&) = delete;

  [[nodiscard]] std::size_t number() const noexcept { return number_; }

  /// The program has ended its part in this group of its own will, while other members may still be at work there. The
  /// next group that the program makes is another one.
  void finish(std::uint64_t group) const;
  [[nodiscard]] bool has_finished(std::uint64_t group) const;

 private:
  std::size_t number_ = 0;
};

}  // namespace gossamer::group
