// How lifelines come about: each rank connects to its neighbours of lower rank and accepts those of higher rank.
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>

#include <algorithm>
#include <cerrno>
#include <map>
#include <utility>

#include "lib/membership/failure_detector.hpp"
#include "lib/membership/lifeline_messages.hpp"
#include "net/connector.hpp"
#include "net/open_files.hpp"

namespace gossamer {
namespace {

namespace lifeline = lifeline_wire;

void notice_vanished_host(int fd) {
  const auto set = [fd](int level, int option, int value) { setsockopt(fd, level, option, &value, sizeof value); };
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, 2);
  set(IPPROTO_TCP, TCP_KEEPINTVL, 1);  // several may be lost
  set(IPPROTO_TCP, TCP_KEEPCNT, FailureDetector::kVanishedSeconds - 2);
  set(IPPROTO_TCP, TCP_USER_TIMEOUT, FailureDetector::kVanishedSeconds * 1000);
}

}  // namespace

/// The state of connect().
struct FailureDetector::Connecting {
  Deadline deadline;
  double timeout_seconds;
  std::span<const int> spares;
  std::map<int, Contact> missing{};         // neighbours and spares that are not connected yet
  std::map<int, Connector> dialers{};       // to missing neighbours of lower rank
  std::vector<FrameStream> strangers{};     // accepted, but yet to say hello
  std::string no_route{};                   // the error of the first neighbour that could not be reached
  std::optional<Deadline> give_up_after{};  // set with no_route
  std::optional<Deadline> spares_until{};   // set when no neighbour is missing

  [[nodiscard]] bool is_spare(int rank) const { return std::ranges::find(spares, rank) != spares.end(); }
  [[nodiscard]] std::optional<int> missing_neighbour() const {
    const auto found = std::ranges::find_if(missing, [this](const auto& each) { return !is_spare(each.first); });
    return found == missing.end() ? std::nullopt : std::optional(found->first);
  }
  /// Whether only spares are missing, and have had their time: enough to send a lost first packet twice more.
  bool gives_up_spares() {
    constexpr double kSparesSeconds = 4;
    if (missing_neighbour() || give_up_after) return false;
    if (!spares_until) spares_until = Deadline::in(std::min(kSparesSeconds, deadline.remaining_seconds()));
    return spares_until->expired();
  }
  [[nodiscard]] std::string name_of(int rank) const {
    return sentence("rank ", rank, " (host ", missing.at(rank).host, ")");
  }
};

void FailureDetector::connect(std::span<const int> neighbours, std::span<const std::vector<std::byte>> addresses,
                              std::span<const char> same_host, double timeout_seconds, std::span<const int> spares) {
  std::vector<int> ranks(neighbours.begin(), neighbours.end());
  ranks.insert(ranks.end(), spares.begin(), spares.end());
  make_room_for_files(ranks.size(), sentence("a rank with ", ranks.size(), " neighbours"));
  size_ = static_cast<int>(addresses.size());
  Connecting connecting{Deadline::in(timeout_seconds), timeout_seconds, spares};
  for (const int rank : ranks) {
    const auto index = static_cast<std::size_t>(rank);
    const Contact& contact = connecting.missing.emplace(rank, Contact::from_blob(addresses[index])).first->second;
    if (rank > rank_) continue;
    connecting.dialers.emplace(
        rank, Connector(contact.candidates(same_host[index] != 0),
                        Frame{lifeline::hello, lifeline::bytes_of(lifeline::Hello{contact.token, rank_, 0})},
                        Frame{lifeline::welcome, lifeline::bytes_of(self_.token)}));
  }
  try {
    connect_all(connecting);
  } catch (const Error& error) {
    // poll() has passed on a failure that a neighbour reported. A failure of this rank is still to be told.
    if (reported_.empty() && !meanwhile_.work) announce({-1, error.status(), error.what()});
    throw;
  }
  listener_.reset();
  meanwhile_ = {};
}

void FailureDetector::connect_all(Connecting& connecting) {
  while (!connecting.missing.empty()) {
    accept_neighbours(connecting);
    dial_neighbours(connecting);
    if (meanwhile_.work) meanwhile_.work();
    if (const std::optional<Failure> failure = poll()) throw Error(failure->status, failure->sentence);
    if (connecting.give_up_after && (connecting.missing.empty() || connecting.give_up_after->expired())) {
      fail(Status::system, connecting.no_route);
    }
    if (connecting.missing.empty() || connecting.gives_up_spares()) return;
    if (connecting.deadline.expired() && connecting.missing_neighbour()) {
      const int rank = *connecting.missing_neighbour();
      const auto dialer = connecting.dialers.find(rank);
      fail(Status::timeout, connecting.name_of(rank), " did not answer rank ", rank_, "'s lifeline within ",
           connecting.timeout_seconds, " s", dialer == connecting.dialers.end() ? "" : ": " + dialer->second.report());
    }
    std::vector<pollfd> ready = {
        {listener_.get(), POLLIN, 0}, {epoll_.get(), POLLIN, 0}, {meanwhile_.descriptor, POLLIN, 0}};
    for (const FrameStream& stranger : connecting.strangers) ready.push_back({stranger.fd(), POLLIN, 0});
    for (const auto& [rank, dialer] : connecting.dialers) dialer.add_to(ready);
    constexpr double kDialersTurnSeconds = 0.05;
    wait_for(ready, std::min(connecting.deadline.remaining_seconds(), kDialersTurnSeconds));
  }
}

void FailureDetector::accept_neighbours(Connecting& connecting) {
  std::vector<FrameStream>& strangers = connecting.strangers;
  constexpr std::size_t kMostStrangers = 1024;  // more than neighbours that come at once: an attack
  for (Fd socket = accept_on(listener_); socket.valid(); socket = accept_on(listener_)) {
    if (strangers.size() == kMostStrangers) strangers.erase(strangers.begin());
    strangers.emplace_back(std::move(socket), sizeof(lifeline::Hello));
  }
  for (std::size_t i = 0; i < strangers.size();) {
    std::optional<Frame> frame;
    bool over = false;
    try {
      frame = strangers[i].next();
      over = frame.has_value() || strangers[i].ended();
    } catch (const Error&) {
      over = true;  // what no Gossamer rank sends
    }
    if (!over) {
      ++i;
      continue;
    }
    FrameStream stranger = std::move(strangers[i]);
    strangers.erase(strangers.begin() + static_cast<std::ptrdiff_t>(i));
    if (!frame || frame->kind != lifeline::hello || frame->payload.size() != sizeof(lifeline::Hello)) continue;
    const auto hello = ByteReader(frame->payload).get<lifeline::Hello>();
    const auto contact = connecting.missing.find(hello.rank);
    if (hello.token != self_.token || hello.rank <= rank_ || contact == connecting.missing.end()) continue;
    stranger.send(lifeline::welcome, lifeline::bytes_of(contact->second.token));
    take_connection(connecting, hello.rank, std::move(stranger));
  }
}

void FailureDetector::dial_neighbours(Connecting& connecting) {
  for (auto place = connecting.dialers.begin(); place != connecting.dialers.end();) {
    auto& [rank, dialer] = *place;
    if (std::optional<FrameStream> stream = dialer.step()) {
      take_connection(connecting, rank, std::move(*stream));
      place = connecting.dialers.erase(place);
    } else if (dialer.failed()) {
      // Neighbours that connect within the next second are then told of the failure.
      constexpr double kOthersSeconds = 1;
      if (!connecting.give_up_after && !connecting.is_spare(rank)) {
        connecting.give_up_after = Deadline::in(kOthersSeconds);
        connecting.no_route =
            sentence("no route from rank ", rank_, " to ", connecting.name_of(rank), ": ", dialer.report());
      }
      connecting.missing.erase(rank);
      place = connecting.dialers.erase(place);
    } else {
      ++place;
    }
  }
}

void FailureDetector::take_connection(Connecting& connecting, int rank, FrameStream stream) {
  Neighbour reached{rank, connecting.missing.at(rank).host, std::move(stream)};
  connecting.missing.erase(rank);
  if (connecting.is_spare(rank)) {
    spares_.push_back(std::move(reached));
  } else {
    add_neighbour(std::move(reached));
  }
}

void FailureDetector::keep_spares(std::span<const int> ranks) {
  for (Neighbour& spare : std::exchange(spares_, {})) {
    if (std::ranges::find(ranks, spare.rank) != ranks.end()) add_neighbour(std::move(spare));
  }
}

void FailureDetector::add_neighbour(Neighbour neighbour) {
  FrameStream& stream = neighbour.stream;
  stream.accept_up_to(lifeline::kLargestNews);
  notice_vanished_host(stream.fd());
  epoll_event event{};
  event.events = EPOLLIN;
  event.data.u64 = neighbours_.size();
  if (epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, stream.fd(), &event) != 0) {
    fail(Status::system, "cannot watch the lifeline to rank ", neighbour.rank, ": ", errno_text(errno));
  }
  neighbours_.push_back(std::move(neighbour));
  serve(neighbours_.back());  // the stream may have read more than the hello, of which epoll does not tell
}

}  // namespace gossamer
