#include "lib/engine/name_check.hpp"

#include <sys/syscall.h>
#include <unistd.h>

#include "lib/engine/call.hpp"
#include "lib/engine/parked_threads.hpp"
#include "lib/membership/control_messages.hpp"

namespace gossamer {

void NameCheck::start() {
  creator_ = static_cast<pid_t>(syscall(SYS_gettid));
}

void NameCheck::count_registration() noexcept {
  if (syscall(SYS_gettid) != creator_) creator_ = 0;
  ++registrations_;
}

std::optional<Failure> NameCheck::check(const Timeouts::Silence& silence, FailureDetector& detector,
                                        Clock::time_point now) {
  const std::uint32_t number = registrations_;  // It is read first, so that it counts no other thread's registration.
  const pid_t creator = creator_;
  if (creator == 0 || now - silence.since < kPatience) return std::nullopt;
  const std::string title = control_wire::one_line(silence.call.title());
  if (!is_named_registration(title)) return std::nullopt;
  const std::optional<std::string> before = std::exchange(parked_, snapshot_of_parked_threads(creator));
  if (!parked_ || parked_ != before) return std::nullopt;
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
