#include "lib/engine/name_check.hpp"

#include <sys/stat.h>

#include "lib/engine/call.hpp"
#include "lib/membership/control_messages.hpp"

namespace gossamer {
namespace {

/// Returns 0 if the system does not tell. A folder has two links, and a further link for each folder in it.
std::ptrdiff_t threads_of_process() noexcept {
  struct stat tasks {};
  return stat("/proc/self/task", &tasks) == 0 && tasks.st_nlink > 2 ? static_cast<std::ptrdiff_t>(tasks.st_nlink - 2)
                                                                    : 0;
}

}  // namespace

void NameCheck::start() {
  creator_ = std::this_thread::get_id();
  threads_at_start_ = threads_of_process();
  is_alone_ = threads_at_start_ > 0;
}

void NameCheck::count_registration() noexcept {
  if (std::this_thread::get_id() != creator_) is_alone_ = false;
  ++registrations_;
}

std::optional<Failure> NameCheck::check(const Timeouts::Silence& silence, FailureDetector& detector,
                                        Clock::time_point now) {
  const std::uint32_t number = registrations_;  // It is read first, so that it counts no other thread's registration.
  if (!is_alone_ || now - silence.since < kPatience) return std::nullopt;
  const std::string title = control_wire::one_line(silence.call.title());
  if (!is_named_registration(title) || threads_of_process() > threads_at_start_) return std::nullopt;
  if (std::exchange(told_, number) != number) detector.tell_registration(number, title);
  const int rank = silence.call.engine.rank();
  for (const auto& [neighbour, theirs] : detector.registrations()) {
    if (theirs.number != number || theirs.title == title) continue;
    return mismatch_of_names(minority_of({{rank, title}, {neighbour, theirs.title}}, detector.size()).value());
  }
  return std::nullopt;
}

bool is_named_registration(std::string_view title) noexcept {
  return title.starts_with("registration of '");
}

Failure mismatch_of_names(const Minority& minority) {
  return {minority.lowest_rank, Status::mismatch,
          sentence(minority.sentence, ": register the same names in the same order on all ranks")};
}

}  // namespace gossamer
