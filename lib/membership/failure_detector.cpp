#include "lib/membership/failure_detector.hpp"

#include <sys/epoll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "lib/membership/lifeline_messages.hpp"
#include "net/device.hpp"
#include "net/round_trip.hpp"

namespace gossamer {

namespace lifeline = lifeline_wire;

constexpr std::uint64_t kAlarm = ~std::uint64_t{0};  // in epoll's events, in place of a neighbour's index

FailureDetector::FailureDetector(int rank, std::string_view interface, std::shared_ptr<Alarm> alarm)
    : rank_(rank), listener_(listen_on(0)), epoll_(epoll_create1(EPOLL_CLOEXEC)), alarm_(std::move(alarm)) {
  if (!listener_.valid()) fail(Status::system, "cannot listen for lifelines: ", errno_text(errno));
  if (!epoll_.valid()) fail(Status::system, "cannot create an epoll descriptor: ", errno_text(errno));
  self_ = Contact::of_listener(local_port(listener_), interface);
  epoll_event event{.events = EPOLLIN | EPOLLONESHOT, .data = {.u64 = kAlarm}};
  if (alarm_ && epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, alarm_->descriptor(), &event) != 0) {
    fail(Status::system, "cannot watch an event descriptor: ", errno_text(errno));
  }
}

// ---- News ----------------------------------------------------------------------------------------------------------

std::optional<Failure> FailureDetector::poll() {
  std::array<epoll_event, 16> events;
  const int count = epoll_wait(epoll_.get(), events.data(), static_cast<int>(events.size()), 0);
  for (int i = 0; i < count; ++i) {
    const std::uint64_t index = events[static_cast<std::size_t>(i)].data.u64;
    index == kAlarm ? take_alarm() : serve(neighbours_[index]);
  }
  if (news_.empty()) return std::nullopt;
  Failure failure = std::move(news_.front());
  news_.pop_front();
  return failure;
}

void FailureDetector::take_alarm() {
  news_.push_back({-1, Status::peer, alarm_->reason()});
}

void FailureDetector::serve(Neighbour& neighbour) {
  if (neighbour.closed) return;
  neighbour.stream.flush();
  try {
    read_frames(neighbour);
  } catch (const Error& error) {
    close(neighbour);
    take_failure({neighbour.rank, Status::corrupt,
                  sentence(neighbour.name(), " sent bytes on its lifeline that are no news: ", error.what())},
                 neighbour);
    return;
  }
  if (!neighbour.stream.ended()) {
    watch(neighbour);
    return;
  }
  const int reason = neighbour.stream.end_reason();
  close(neighbour);
  if (neighbour.farewell) return;
  const bool reset = reason == 0 || reason == ECONNRESET || reason == EPIPE;
  take_failure({neighbour.rank, Status::peer,
                sentence(neighbour.name(), reset ? " died: its connection closed" : " is lost: " + errno_text(reason))},
               neighbour);
}

void FailureDetector::read_frames(Neighbour& neighbour) {
  while (const std::optional<Frame> frame = neighbour.stream.next()) {
    if (frame->kind == lifeline::news) {
      take_failure(lifeline::decode_failure(frame->payload, size_), neighbour);
    } else if (frame->kind == lifeline::farewell) {
      neighbour.farewell = Clock::now();
    } else if (frame->kind == lifeline::answer) {
      take_answer(frame->payload, neighbour);
    } else if (frame->kind == lifeline::progress) {
      take_report(frame->payload, neighbour);
    } else {
      fail(Status::corrupt, "a message of kind ", frame->kind);
    }
  }
}

/// Passes on only the first news of a rank, so that news reaches all ranks and then dies down.
void FailureDetector::take_failure(const Failure& failure, const Neighbour& from) {
  if (!reported_.insert(failure.rank).second) return;
  news_.push_back(failure);
  send_to_all(lifeline::news, lifeline::encode(failure), &from);
}

void FailureDetector::announce(const Failure& failure) {
  if (!reported_.insert(failure.rank).second) return;
  send_to_all(lifeline::news, lifeline::encode(failure), nullptr);
}

void FailureDetector::report_progress(Clock::time_point begun) {
  const auto age = std::chrono::duration_cast<std::chrono::milliseconds>(Clock::now() - begun);
  const lifeline::ProgressReport report{++reports_, static_cast<std::uint32_t>(age.count())};
  send_to_all(lifeline::progress, lifeline::bytes_of(report), nullptr);
}

/// Reports that ranks make at the same time have the same number: each rank passes on one of them.
void FailureDetector::take_report(Bytes payload, const Neighbour& from) {
  const auto report = ByteReader(payload).get<lifeline::ProgressReport>();
  if (report.number <= reports_) return;
  reports_ = report.number;
  const Clock::time_point begun = Clock::now() - std::chrono::milliseconds(report.age_milliseconds);
  progress_ = std::min(progress_.value_or(begun), begun);
  send_to_all(lifeline::progress, payload, &from);
}

void FailureDetector::call_roll() {
  ++roll_calls_;
  roll_.clear();
}

void FailureDetector::answer_roll(std::string_view call) {
  const auto [own, is_first] = roll_.emplace(rank_, lifeline::one_line(call));
  if (is_first)
    send_to_all(lifeline::answer, lifeline::encode(lifeline::Answer{roll_calls_, rank_, own->second}), nullptr);
}

void FailureDetector::take_answer(Bytes payload, const Neighbour& from) {
  const lifeline::Answer answer = lifeline::decode_answer(payload, size_);
  if (answer.roll_call < roll_calls_) return;
  if (answer.roll_call > roll_calls_) roll_.clear();
  roll_calls_ = answer.roll_call;
  if (roll_.emplace(answer.rank, answer.call).second) send_to_all(lifeline::answer, payload, &from);
}

void FailureDetector::send_to_all(std::uint32_t kind, Bytes payload, const Neighbour* except) {
  for (Neighbour& neighbour : neighbours_) {
    if (&neighbour != except) send(neighbour, kind, payload);
  }
}

void FailureDetector::send(Neighbour& neighbour, std::uint32_t kind, Bytes payload) {
  if (neighbour.closed || neighbour.farewell) return;
  neighbour.stream.send(kind, payload);
  watch(neighbour);
}

/// While the stream has more to send, epoll also reports that its socket takes more.
void FailureDetector::watch(Neighbour& neighbour) {
  if (neighbour.stream.wants_write() == neighbour.watched_for_write) return;
  neighbour.watched_for_write = neighbour.stream.wants_write();
  epoll_event event{};
  event.events = neighbour.watched_for_write ? EPOLLIN | EPOLLOUT : EPOLLIN;
  event.data.u64 = static_cast<std::uint64_t>(&neighbour - neighbours_.data());
  epoll_ctl(epoll_.get(), EPOLL_CTL_MOD, neighbour.stream.fd(), &event);
}

void FailureDetector::close(Neighbour& neighbour) {
  epoll_ctl(epoll_.get(), EPOLL_CTL_DEL, neighbour.stream.fd(), nullptr);
  neighbour.closed = true;
  neighbour.stream.disconnect();
}

const FailureDetector::Neighbour* FailureDetector::find(int rank) const noexcept {
  for (const std::vector<Neighbour>* const list : {&neighbours_, &spares_}) {
    const auto found = std::ranges::find(*list, rank, &Neighbour::rank);
    if (found != list->end()) return &*found;
  }
  return nullptr;
}

std::string FailureDetector::device_to(int rank) const {
  const Neighbour* const found = find(rank);
  return found == nullptr ? "" : local_device(found->stream.fd());
}

Clock::duration FailureDetector::round_trip() const noexcept {
  Clock::duration longest{};
  for (const Neighbour& neighbour : neighbours_) longest = std::max(longest, round_trip_of(neighbour.stream.fd()));
  return longest;
}

// ---- Farewell ------------------------------------------------------------------------------------------------------

void FailureDetector::farewell() {
  for (Neighbour& neighbour : neighbours_) {
    if (neighbour.closed) continue;
    neighbour.stream.send(lifeline::farewell, {});
    watch(neighbour);
  }
}

void FailureDetector::close_copies() const noexcept {
  for (const Neighbour& neighbour : neighbours_) ::close(neighbour.stream.fd());
  ::close(listener_.get());
  ::close(epoll_.get());
}

bool FailureDetector::all_said_farewell() const noexcept {
  return std::all_of(neighbours_.begin(), neighbours_.end(),
                     [](const Neighbour& neighbour) { return neighbour.farewell || neighbour.closed; });
}

std::optional<Clock::time_point> FailureDetector::farewell_of(int rank) const noexcept {
  const auto found = std::ranges::find(neighbours_, rank, &Neighbour::rank);
  return found == neighbours_.end() ? std::nullopt : found->farewell;
}

}  // namespace gossamer
