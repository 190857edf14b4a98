#include <netinet/in.h>
#include <netinet/tcp.h>

#include <map>

#include "lib/membership/control_messages.hpp"
#include "lib/membership/control_network.hpp"
#include "net/device.hpp"
#include "net/fork.hpp"
#include "net/rank_handshakes.hpp"
#include "net/round_trip.hpp"

namespace gossamer {
namespace {

void notice_vanished_host(int fd) {
  const auto set = [fd](int level, int option, int value) { setsockopt(fd, level, option, &value, sizeof value); };
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, 2);
  set(IPPROTO_TCP, TCP_KEEPINTVL, 1);  // Several keepalives may be lost.
  set(IPPROTO_TCP, TCP_KEEPCNT, FailureDetector::kVanishedSeconds - 2);
  set(IPPROTO_TCP, TCP_USER_TIMEOUT, FailureDetector::kVanishedSeconds * 1000);
}

class SocketConnection final : public ControlConnection {
 public:
  explicit SocketConnection(FrameStream stream) : stream_(std::move(stream)) {
    notice_vanished_host(stream_.fd());
    acknowledge_at_once(stream_.fd());
  }

  [[nodiscard]] int fd() const noexcept override { return stream_.fd(); }
  void accept_up_to(std::size_t largest) noexcept override { stream_.accept_up_to(largest); }
  void send(std::uint32_t kind, Bytes payload) override {
    stream_.send(kind, payload);
    if (kind == control_wire::ping) acknowledge_at_once(fd());  // The other rank measures at the same time.
  }
  [[nodiscard]] bool wants_write() const noexcept override { return stream_.wants_write(); }
  std::optional<Frame> next() override {
    stream_.flush();
    return stream_.next();
  }
  [[nodiscard]] std::optional<int> end() const noexcept override {
    return stream_.ended() ? std::optional(stream_.end_reason()) : std::nullopt;
  }
  void disconnect() noexcept override {
    guard_.reset();
    stream_.disconnect();
  }
  [[nodiscard]] std::string device() const override { return local_device(fd()); }
  [[nodiscard]] Clock::duration round_trip() const noexcept override { return round_trip_of(fd()); }

 private:
  FrameStream stream_;
  std::optional<ClosedInChildren> guard_{std::in_place, stream_.fd()};
};

/// Connects to the ranks below this one, and to those above that cannot connect.
class SocketNetwork final : public ControlNetwork {
 public:
  SocketNetwork(int rank, std::string_view interface, const Secret& secret, const Binding& binding)
      : rank_(rank),
        secret_(secret),
        acceptor_(Port::open(0, binding), {kMostStrangers, sizeof(RankHandshakes::Hello)}) {
    const Port& port = acceptor_.listener();
    if (!port.valid()) fail(Status::system, "cannot listen for control connections: ", errno_text(errno));
    self_ = Contact::of_listener(port.number(), interface, port.binding());
  }

  [[nodiscard]] std::vector<std::byte> address() const override { return self_.short_blob(); }

  void connect(int rank, Bytes address, bool same_host, double timeout_seconds) override {
    if (!handshakes_) handshakes_.emplace(acceptor_, self_.token, secret_, timeout_seconds);
    const Contact contact = Contact::from_blob(address);
    awaited_[rank] = contact.token;
    if (rank > rank_ && same_host) return;
    using Turn = RankHandshakes::Turn;
    const Turn turn = same_host ? Turn::only : rank > rank_ ? Turn::second : Turn::first;
    handshakes_->connect(rank, contact.candidates(same_host), {contact.token, rank_, 0}, self_.token, turn);
  }

  std::vector<Outcome> step() override {
    const auto admit = [this](int rank, std::uint32_t index) {
      return index == 0 && awaited_.contains(rank) ? std::optional(awaited_.at(rank)) : std::nullopt;
    };
    std::vector<Outcome> outcomes;
    for (RankHandshakes::Outcome& each : handshakes_->step(admit)) {
      awaited_.erase(each.rank);
      auto connection = each.no_route.empty() ? std::make_unique<SocketConnection>(std::move(each.stream)) : nullptr;
      outcomes.push_back({each.rank, std::move(connection), std::move(each.no_route)});
    }
    return outcomes;
  }

  [[nodiscard]] std::vector<pollfd> waits_for() const override { return handshakes_->waits_for(); }
  [[nodiscard]] std::string report(int rank) const override { return handshakes_->report(rank); }

 private:
  static constexpr std::size_t kMostStrangers = 1024;  // Only an attack makes more connections at once.

  int rank_;
  Secret secret_;
  Acceptor acceptor_;
  Contact self_;
  std::optional<RankHandshakes> handshakes_;
  std::map<int, std::uint64_t> awaited_;  // These are the tokens of the ranks that are not connected yet.
};

}  // namespace

std::unique_ptr<ControlNetwork> control_by_sockets(int rank, std::string_view interface, const Secret& secret,
                                                   const Binding& binding) {
  return std::make_unique<SocketNetwork>(rank, interface, secret, binding);
}

}  // namespace gossamer
