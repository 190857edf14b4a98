#include "lib/team/greeting.hpp"

#include <algorithm>
#include <vector>

#include "base/deadline.hpp"

namespace gossamer {
namespace {

/// The greetings to and from one neighbour.
struct Greeting {
  int neighbour = -1;
  Transfer out;
  Transfer in;

  [[nodiscard]] bool under_way() const noexcept {
    return out.state == Transfer::State::pending || in.state == Transfer::State::pending;
  }
  [[nodiscard]] bool failed() const noexcept {
    return !under_way() && (out.status != Status::ok || in.status != Status::ok);
  }
};

class Greetings {
 public:
  Greetings(const Connections& connections, std::span<const int> neighbours)
      : connections_(connections), all_(neighbours.size()) {
    for (std::size_t i = 0; i < all_.size(); ++i) {
      all_[i].neighbour = neighbours[i];
      endpoint().receive(neighbours[i], tag_of(neighbours[i]), {}, all_[i].in);
      endpoint().send(neighbours[i], tag_of(connections.context.rank), {}, all_[i].out);
    }
  }
  ~Greetings() {
    for (Greeting& greeting : all_) {
      endpoint().abandon(greeting.in);
      endpoint().abandon(greeting.out);
    }
  }
  Greetings(const Greetings&) = delete;
  Greetings& operator=(const Greetings&) = delete;

  /// The neighbour whose greetings are still under way when the time is over, or have failed; null if there is none.
  const Greeting* await(const Deadline& deadline) {
    for (;;) {
      const auto failed = std::ranges::find_if(all_, &Greeting::failed);
      if (failed != all_.end()) return &*failed;
      const auto missing = std::ranges::find_if(all_, &Greeting::under_way);
      if (missing == all_.end()) return nullptr;
      if (deadline.expired()) return &*missing;
      if (!endpoint().progress() && endpoint().arm()) sleep(deadline);
    }
  }

 private:
  static std::uint64_t tag_of(int sender) noexcept { return ~static_cast<std::uint64_t>(sender); }
  [[nodiscard]] Endpoint& endpoint() const noexcept { return *connections_.endpoint; }

  void sleep(const Deadline& deadline) const {
    FailureDetector* const detector = connections_.detector.get();
    std::vector<pollfd> ready = {{endpoint().event_fd(), POLLIN, 0}};
    if (detector != nullptr) {
      if (const std::optional<Failure> failure = detector->poll()) throw Error(failure->status, failure->sentence);
      ready.push_back({detector->wait_fd(), POLLIN, 0});
    }
    constexpr double kTurnSeconds = 0.1;
    wait_for(ready, std::min(deadline.remaining_seconds(), kTurnSeconds));
  }

  const Connections& connections_;
  std::vector<Greeting> all_;
};

}  // namespace

void greet(const Connections& connections, std::span<const int> neighbours, double timeout_seconds) {
  Greetings greetings(connections, neighbours);
  const Greeting* const missing = greetings.await(Deadline::in(timeout_seconds));
  if (missing == nullptr) return;
  const EndpointContext& context = connections.context;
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
