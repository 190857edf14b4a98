#include "lib/membership/group/attendance.hpp"

#include <unistd.h>

#include <algorithm>
#include <map>
#include <mutex>
#include <thread>

namespace gossamer::group {
namespace {

/// The groups of this process. Entries have the id of their process, since a forked child is in none of its parent's.
struct AttendanceBook {
  struct Entry {
    std::uint64_t family;
    std::size_t number;
    bool is_of_process;
    std::thread::id thread = std::this_thread::get_id();
    pid_t process = getpid();

    [[nodiscard]] bool collides_with(const Entry& other) const noexcept {
      return family == other.family && number == other.number && process == other.process &&
             (thread == other.thread || (is_of_process && other.is_of_process));
    }
  };

  /// Never destroyed: programs may end their communicators while static objects are being destroyed.
  static AttendanceBook& get() {
    static auto* const book = new AttendanceBook;
    return *book;
  }

  std::mutex mutex;
  std::map<const Attendance*, Entry> entries;
  std::multimap<std::uint64_t, Entry> finished;  // by group
};

}  // namespace

Attendance::Attendance(std::uint64_t family, bool is_of_process, std::optional<std::size_t> number) {
  AttendanceBook& book = AttendanceBook::get();
  const std::lock_guard lock(book.mutex);
  AttendanceBook::Entry entry{family, number.value_or(0), is_of_process};
  const auto collides = [&](const auto& other) { return entry.collides_with(other.second); };
  while (!number && std::ranges::any_of(book.entries, collides)) ++entry.number;
  book.entries.insert_or_assign(this, entry);
  number_ = entry.number;
}

Attendance::~Attendance() {
  AttendanceBook& book = AttendanceBook::get();
  const std::lock_guard lock(book.mutex);
  book.entries.erase(this);
}

void Attendance::finish(std::uint64_t group) const {
  AttendanceBook& book = AttendanceBook::get();
  const std::lock_guard lock(book.mutex);
  book.finished.emplace(group, book.entries.at(this));
}

bool Attendance::has_finished(std::uint64_t group) const {
  AttendanceBook& book = AttendanceBook::get();
  const std::lock_guard lock(book.mutex);
  const auto [first, end] = book.finished.equal_range(group);
  return std::any_of(first, end, [&](const auto& each) { return each.second.collides_with(book.entries.at(this)); });
}

}  // namespace gossamer::group
