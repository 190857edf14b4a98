#include "lib/membership/failure_detector.hpp"

#include <sys/epoll.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <thread>

#include "lib/bootstrap/all_or_none.hpp"
#include "lib/membership/control_messages.hpp"
#include "net/open_files.hpp"

namespace gossamer {
namespace {

constexpr std::uint64_t kRevocation =
    ~std::uint64_t{0};  // It stands in epoll's events in place of a neighbour's index.

}  // namespace

FailureDetector::FailureDetector(int rank, std::unique_ptr<ControlNetwork> network,
                                 std::shared_ptr<Revocation> revocation)
    : rank_(rank),
      network_(std::move(network)),
      epoll_(epoll_create1(EPOLL_CLOEXEC)),
      revocation_(std::move(revocation)) {
  if (!epoll_.valid()) fail(Status::system, "cannot create an epoll descriptor: ", errno_text(errno));
  epoll_event event{.events = EPOLLIN | EPOLLONESHOT, .data = {.u64 = kRevocation}};
  if (revocation_ && epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, revocation_->descriptor(), &event) != 0) {
    fail(Status::system, "cannot watch an event descriptor: ", errno_text(errno));
  }
}

void FailureDetector::connect(std::span<const int> neighbours, std::span<const std::vector<std::byte>> addresses,
                              std::span<const char> same_host, double timeout_seconds, std::span<const int> spares) {
  const std::size_t count = neighbours.size() + spares.size();
  make_room_for_files(count, sentence("a rank with ", count, " neighbours"));
  size_ = static_cast<int>(addresses.size());
  try {
    reach_all(neighbours, addresses, same_host, timeout_seconds, spares);
  } catch (const Error& error) {
    // poll() has passed on a failure that a neighbour reported. A failure of this rank is still to be told.
    if (reported_.empty()) announce({-1, error.status(), error.what()});
    throw;
  }
  network_.reset();
}

/// Each neighbour is served as soon as it is reached, so that news travels while other neighbours are missing.
void FailureDetector::reach_all(std::span<const int> neighbours, std::span<const std::vector<std::byte>> addresses,
                                std::span<const char> same_host, double timeout_seconds, std::span<const int> spares) {
  constexpr double kTurnSeconds = 0.05;
  constexpr double kOthersSeconds = 1;  // Neighbours that connect so soon after a failure are still told of it.
  constexpr double kSparesSeconds = 4;  // This is enough to send a lost first packet twice more.
  const Deadline deadline = Deadline::in(timeout_seconds);
  const auto is_near = [&](int rank) { return same_host[static_cast<std::size_t>(rank)] != 0; };
  std::set<int> missing(neighbours.begin(), neighbours.end());
  missing.insert(spares.begin(), spares.end());
  for (const int rank : missing) {
    network_->connect(rank, addresses[static_cast<std::size_t>(rank)], is_near(rank), timeout_seconds);
  }
  const auto name_of = [&](int rank) {
    return sentence("rank ", rank, " (host ", Contact::from_blob(addresses[static_cast<std::size_t>(rank)]).host, ")");
  };
  const auto cure = [&](int rank) {
    if (is_near(rank)) return std::string();
    return sentence("; nor has rank ", rank, " connected to ", Contact::from_blob(network_->address()).addresses_text(),
                    ". ", kCureForNoRoute);
  };
  const auto is_spare = [&](int rank) { return std::ranges::find(spares, rank) != spares.end(); };
  std::string no_route;           // This is the error of the first neighbour that could not be reached.
  std::optional<Deadline> grace;  // It begins with that error, or when only spares are missing.
  wait_.begin();
  while (!missing.empty()) {
    for (ControlNetwork::Outcome& outcome : network_->step()) {
      missing.erase(outcome.rank);
      if (const bool spare = is_spare(outcome.rank); outcome.connection) {
        Neighbour reached{outcome.rank, name_of(outcome.rank), std::move(outcome.connection)};
        spare ? spares_.push_back(std::move(reached)) : add_neighbour(std::move(reached));
      } else if (no_route.empty() && !spare) {
        no_route = sentence("no route from rank ", rank_, " to ", name_of(outcome.rank), ": ", outcome.no_route,
                            cure(outcome.rank));
        grace = Deadline::in(kOthersSeconds);
      }
    }
    if (const std::optional<Failure> failure = poll()) throw OthersError(failure->status, failure->sentence);
    const auto neighbour = std::ranges::find_if_not(missing, is_spare);
    const bool lacks_neighbour = neighbour != missing.end();
    if (!lacks_neighbour && !grace) grace = Deadline::in(std::min(kSparesSeconds, deadline.remaining_seconds()));
    if (missing.empty() || (grace && grace->expired())) break;
    if (lacks_neighbour && deadline.expired()) {
      const std::string report = network_->report(*neighbour);
      fail(Status::timeout, name_of(*neighbour), " did not answer rank ", rank_, "'s control connection within ",
           timeout_seconds, " s", report.empty() ? "" : ": " + report + cure(*neighbour));
    }
    wait_.mind([&] {
      return name_of(lacks_neighbour ? *neighbour : *missing.begin()) +
             " to connect. The ranks have met, so check the MTU, the firewalls and interface=";
    });
    std::vector<pollfd> ready = network_->waits_for();
    ready.push_back({wait_fd(), POLLIN, 0});
    wait_for(ready, std::min(deadline.remaining_seconds(), kTurnSeconds));
  }
  if (!no_route.empty()) fail(Status::system, no_route);
}

void FailureDetector::keep_spares(std::span<const int> ranks) {
  for (Neighbour& spare : std::exchange(spares_, {})) {
    if (std::ranges::find(ranks, spare.rank) != ranks.end()) add_neighbour(std::move(spare));
  }
}

std::vector<std::vector<std::byte>> FailureDetector::exchange(Bytes mine, double timeout_seconds) {
  std::vector<std::vector<std::byte>> blobs(static_cast<std::size_t>(size_));
  const auto await = [&](bool is_due) {
    for (Neighbour& neighbour : neighbours_) {
      neighbour.connection->accept_up_to(is_due ? control_wire::kLargestBlob : control_wire::kLargestNews);
      neighbour.awaited = is_due ? &blobs[static_cast<std::size_t>(neighbour.rank)] : nullptr;
    }
  };
  const auto is_busy = [](const Neighbour& each) { return each.awaited != nullptr || each.connection->wants_write(); };
  await(true);
  send_to_all(control_wire::blob, mine, nullptr);
  const Deadline deadline = Deadline::in(timeout_seconds);
  std::optional<Failure> failure;
  wait_.begin();
  while (!(failure = poll())) {
    const auto busy = std::ranges::find_if(neighbours_, is_busy);
    if (busy == neighbours_.end()) break;
    if (deadline.expired()) {
      failure = {busy->rank, Status::timeout,
                 sentence(busy->name, " did not tell rank ", rank_, " its address within ", timeout_seconds, " s")};
      break;
    }
    wait_.mind([&] { return busy->name + " to tell its address"; });
    std::vector<pollfd> ready = {{wait_fd(), POLLIN, 0}};
    wait_for(ready, std::min(deadline.remaining_seconds(), kInterruptionSeconds));
  }
  await(false);
  if (failure) throw Error(failure->status, failure->sentence);
  return blobs;
}

std::string FailureDetector::name_of(int rank) const {
  const Neighbour* const neighbour = find(rank);
  return neighbour != nullptr ? neighbour->name : sentence("rank ", rank);
}

void FailureDetector::adopt(FailureDetector& other) {
  for (Neighbour& neighbour : std::exchange(other.neighbours_, {})) add_neighbour(std::move(neighbour));
}

void FailureDetector::add_neighbour(Neighbour neighbour) {
  neighbour.connection->accept_up_to(control_wire::kLargestNews);
  epoll_event event{.events = EPOLLIN, .data = {.u64 = neighbours_.size()}};
  if (epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, neighbour.connection->fd(), &event) != 0) {
    fail(Status::system, "cannot watch the control connection to rank ", neighbour.rank, ": ", errno_text(errno));
  }
  neighbours_.push_back(std::move(neighbour));
  serve(neighbours_.back());  // The stream may have read more than the hello, of which epoll does not tell.
}

// ---- News ----------------------------------------------------------------------------------------------------------

std::optional<Failure> FailureDetector::poll() {
  std::array<epoll_event, 16> events;
  const int count = epoll_wait(epoll_.get(), events.data(), static_cast<int>(events.size()), 0);
  for (int i = 0; i < count; ++i) {
    const std::uint64_t index = events[static_cast<std::size_t>(i)].data.u64;
    index == kRevocation ? take_revocation() : serve(neighbours_[index]);
  }
  if (news_.empty()) return std::nullopt;
  Failure failure = std::move(news_.front());
  news_.pop_front();
  return failure;
}

void FailureDetector::take_revocation() {
  news_.push_back({-1, Status::peer, revocation_->reason()});
}

void FailureDetector::serve(Neighbour& neighbour) {
  if (neighbour.closed) return;
  try {
    read_frames(neighbour);
  } catch (const Error& error) {
    close(neighbour);
    take_failure({neighbour.rank, Status::corrupt,
                  sentence(neighbour.name, " sent bytes on its control connection that are no news: ", error.what())},
                 neighbour);
    return;
  }
  if (!neighbour.connection->end()) {
    watch(neighbour);
    return;
  }
  const int reason = *neighbour.connection->end();
  close(neighbour);
  if (neighbour.farewell) return;
  const bool reset = reason == 0 || reason == ECONNRESET || reason == EPIPE;
  take_failure({neighbour.rank, Status::peer,
                sentence(neighbour.name, reset ? " died: its connection closed" : " is lost: " + errno_text(reason))},
               neighbour);
}

void FailureDetector::read_frames(Neighbour& neighbour) {
  while (const std::optional<Frame> frame = neighbour.connection->next()) {
    if (frame->kind == control_wire::news) {
      take_failure(control_wire::decode_failure(frame->payload, size_), neighbour);
    } else if (frame->kind == control_wire::farewell) {
      neighbour.farewell = Clock::now();
    } else if (frame->kind == control_wire::answer) {
      take_answer(frame->payload, neighbour);
    } else if (frame->kind == control_wire::progress) {
      take_report(frame->payload, neighbour);
    } else if (frame->kind == control_wire::blob && neighbour.awaited != nullptr) {
      *std::exchange(neighbour.awaited, nullptr) = frame->payload;
    } else if (frame->kind != control_wire::ping) {
      fail(Status::corrupt, "a message of kind ", frame->kind);
    }
  }
}

/// Passes on only the first news of a rank, so that news reaches all ranks and then dies down.
void FailureDetector::take_failure(const Failure& failure, const Neighbour& from) {
  if (!reported_.insert(failure.rank).second) return;
  news_.push_back(failure);
  send_to_all(control_wire::news, control_wire::encode(failure), &from);
}

void FailureDetector::announce(const Failure& failure) {
  if (!reported_.insert(failure.rank).second) return;
  send_to_all(control_wire::news, control_wire::encode(failure), nullptr);
}

void FailureDetector::report_progress(Clock::time_point begun) {
  const auto age = std::chrono::duration_cast<std::chrono::milliseconds>(Clock::now() - begun);
  const control_wire::ProgressReport report{++reports_, static_cast<std::uint32_t>(age.count())};
  send_to_all(control_wire::progress, bytes_in(report), nullptr);
}

/// Reports that ranks make at the same time have the same number: each rank passes on one of them.
void FailureDetector::take_report(Bytes payload, const Neighbour& from) {
  const auto report = ByteReader(payload).get<control_wire::ProgressReport>();
  if (report.number <= reports_) return;
  reports_ = report.number;
  const Clock::time_point begun = Clock::now() - std::chrono::milliseconds(report.age_milliseconds);
  progress_ = std::min(progress_.value_or(begun), begun);
  send_to_all(control_wire::progress, payload, &from);
}

void FailureDetector::call_roll() {
  ++roll_calls_;
  roll_.clear();
}

void FailureDetector::answer_roll(std::string_view call) {
  const auto [own, is_first] = roll_.emplace(rank_, control_wire::one_line(call));
  if (!is_first) return;
  send_to_all(control_wire::answer, control_wire::encode(control_wire::Answer{roll_calls_, rank_, own->second}),
              nullptr);
}

void FailureDetector::take_answer(Bytes payload, const Neighbour& from) {
  const control_wire::Answer answer = control_wire::decode_answer(payload, size_);
  if (answer.roll_call < roll_calls_) return;
  if (answer.roll_call > roll_calls_) roll_.clear();
  roll_calls_ = answer.roll_call;
  if (roll_.emplace(answer.rank, answer.call).second) send_to_all(control_wire::answer, payload, &from);
}

void FailureDetector::send_to_all(std::uint32_t kind, Bytes payload, const Neighbour* except) {
  for (Neighbour& neighbour : neighbours_) {
    if (&neighbour != except) send(neighbour, kind, payload);
  }
}

void FailureDetector::send(Neighbour& neighbour, std::uint32_t kind, Bytes payload) {
  if (neighbour.closed || neighbour.farewell) return;
  neighbour.connection->send(kind, payload);
  watch(neighbour);
}

/// While the stream has more to send, epoll also reports that its socket takes more.
void FailureDetector::watch(Neighbour& neighbour) {
  if (neighbour.connection->wants_write() == neighbour.watched_for_write) return;
  neighbour.watched_for_write = neighbour.connection->wants_write();
  epoll_event event{};
  event.events = neighbour.watched_for_write ? EPOLLIN | EPOLLOUT : EPOLLIN;
  event.data.u64 = static_cast<std::uint64_t>(&neighbour - neighbours_.data());
  epoll_ctl(epoll_.get(), EPOLL_CTL_MOD, neighbour.connection->fd(), &event);
}

void FailureDetector::close(Neighbour& neighbour) {
  epoll_ctl(epoll_.get(), EPOLL_CTL_DEL, neighbour.connection->fd(), nullptr);
  neighbour.closed = true;
  neighbour.connection->disconnect();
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
  return found == nullptr ? "" : found->connection->device();
}

Clock::duration FailureDetector::round_trip() const noexcept {
  Clock::duration longest{};
  for (const Neighbour& neighbour : neighbours_) longest = std::max(longest, neighbour.connection->round_trip());
  return longest;
}

Clock::duration FailureDetector::measure_round_trip(Clock::duration near) {
  constexpr int kPings = 4;
  for (int ping = 0; ping < kPings && round_trip() > near; ++ping) {
    for (Neighbour& neighbour : neighbours_) {
      if (neighbour.connection->round_trip() > near) send(neighbour, control_wire::ping, {});
    }
    std::this_thread::sleep_for(near);
  }
  return round_trip();
}

// ---- Farewell ------------------------------------------------------------------------------------------------------

void FailureDetector::farewell() {
  for (Neighbour& neighbour : neighbours_) {
    if (neighbour.closed) continue;
    neighbour.connection->send(control_wire::farewell, {});
    watch(neighbour);
  }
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
