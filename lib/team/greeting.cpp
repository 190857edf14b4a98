#include "lib/team/greeting.hpp"

#include <algorithm>
#include <deque>
#include <vector>

#include "base/deadline.hpp"

namespace gossamer {
namespace {

/// The greetings to and from one neighbour. A tag is the complement of the sender's rank.
struct Greeting {
  Greeting(Endpoint& own, int rank, int peer) : endpoint(own), neighbour(peer) {
    endpoint.receive(peer, ~static_cast<std::uint64_t>(peer), {}, in);
    endpoint.send(peer, ~static_cast<std::uint64_t>(rank), {}, out);
  }
  ~Greeting() {
    endpoint.abandon(in);
    endpoint.abandon(out);
  }
  Greeting(Greeting&&) = delete;

  [[nodiscard]] bool under_way() const noexcept {
    return out.state == Transfer::State::pending || in.state == Transfer::State::pending;
  }
  [[nodiscard]] bool failed() const noexcept {
    return !under_way() && (out.status != Status::ok || in.status != Status::ok);
  }

  Endpoint& endpoint;
  int neighbour;
  Transfer out;
  Transfer in;
};

void sleep_until_news(const Connections& connections, const Deadline& deadline) {
  FailureDetector* const detector = connections.detector.get();
  std::vector<pollfd> ready = {{connections.endpoint->event_fd(), POLLIN, 0}};
  if (detector != nullptr) {
    if (const std::optional<Failure> failure = detector->poll()) throw Error(failure->status, failure->sentence);
    ready.push_back({detector->wait_fd(), POLLIN, 0});
  }
  constexpr double kTurnSeconds = 0.1;
  wait_for(ready, std::min(deadline.remaining_seconds(), kTurnSeconds));
}

/// Returns a greeting that has failed or is still under way when the time is over, or null if there is none.
const Greeting* await_greetings(const Connections& connections, const std::deque<Greeting>& all, Deadline deadline,
                                LongWait& wait) {
  for (;;) {
    const auto failed = std::ranges::find_if(all, &Greeting::failed);
    if (failed != all.end()) return &*failed;
    const auto missing = std::ranges::find_if(all, &Greeting::under_way);
    if (missing == all.end()) return nullptr;
    if (deadline.expired()) return &*missing;
    wait.mind([&] {
      const int rank = missing->neighbour;
      return (connections.detector ? connections.detector->name_of(rank) : sentence("rank ", rank)) +
             " to send its first message. The ranks have met, so check the firewalls and interface=";
    });
    if (!connections.endpoint->progress() && connections.endpoint->arm()) sleep_until_news(connections, deadline);
  }
}

}  // namespace

void greet(const Connections& connections, std::span<const int> neighbours, double timeout_seconds, LongWait wait) {
  const EndpointContext& context = connections.context;
  std::deque<Greeting> greetings;
  for (const int neighbour : neighbours) greetings.emplace_back(*connections.endpoint, context.rank, neighbour);
  const Greeting* const missing = await_greetings(connections, greetings, Deadline::in(timeout_seconds), wait);
  if (missing == nullptr) return;
  const std::string what = missing->failed() ? "their transport's connection failed"
                                             : sentence("no message came within ", timeout_seconds, " s");
  const Status status = missing->failed() ? Status::system : Status::timeout;
  if (std::ranges::binary_search(context.rdma.peers, missing->neighbour)) {
    fail(status, "rank ", missing->neighbour, " and rank ", context.rank, " have met, but ", what, " over RDMA port ",
         context.rdma.ports.front(), "; transport=tcp does without RDMA");
  }
  const std::string met = connections.detector ? connections.detector->device_to(missing->neighbour) : "";
  fail(status, "rank ", missing->neighbour, " and rank ", context.rank, " have met", met.empty() ? "" : " over " + met,
       ", but ", what,
       context.interface.empty() ? "; interface=<device> chooses the network"
                                 : " over interface=" + context.interface + ", which may lead elsewhere");
}

}  // namespace gossamer
