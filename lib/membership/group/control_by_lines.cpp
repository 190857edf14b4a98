#include "base/blob.hpp"
#include "lib/membership/control_network.hpp"
#include "lib/membership/group/port.hpp"
#include "net/open_files.hpp"

namespace gossamer {
namespace group {
namespace {

/// This is the end of a ControlNetwork's address.
struct SessionAddress {
  Name name;
  std::uint64_t session;
};

/// Keeps a session of the port open. The port's mutex must be free when the object is made and destroyed.
class OpenSession {
 public:
  explicit OpenSession(std::shared_ptr<Port> port) : port_(std::move(port)) {
    const std::lock_guard lock(port_->mutex());
    number_ = port_->inboxes().open();
    state_ = &port_->inboxes().at(number_);
  }
  ~OpenSession() {
    const std::lock_guard lock(port_->mutex());
    port_->inboxes().close(number_);
  }
  OpenSession(OpenSession&&) = delete;

  [[nodiscard]] Port& port() const noexcept { return *port_; }
  [[nodiscard]] std::uint64_t number() const noexcept { return number_; }
  [[nodiscard]] ControlInboxes::Session& state() const noexcept { return *state_; }

 private:
  std::shared_ptr<Port> port_;
  std::uint64_t number_;
  ControlInboxes::Session* state_;
};

class LineConnection final : public ControlConnection {
 public:
  LineConnection(std::shared_ptr<OpenSession> session, const SessionAddress& other)
      : session_(std::move(session)), port_(session_->port()), other_(other) {
    const std::lock_guard lock(port_.mutex());
    inbox_ = &session_->state().inboxes.at(other.name);
    inbox_->event = &event_;
  }
  ~LineConnection() override { LineConnection::disconnect(); }
  LineConnection(LineConnection&&) = delete;

  [[nodiscard]] int fd() const noexcept override { return event_.fd(); }
  void accept_up_to(std::size_t /*largest*/) noexcept override {}  // The inbox has a limit of its own.
  [[nodiscard]] bool wants_write() const noexcept override { return false; }

  void send(std::uint32_t kind, Bytes payload) override {
    const std::lock_guard lock(port_.mutex());
    post(kind, payload);
  }

  std::optional<Frame> next() override {
    const std::lock_guard lock(port_.mutex());
    if (inbox_->frames.empty()) {
      event_.clear();
      end_ = inbox_->end;
      return std::nullopt;
    }
    Frame frame = std::move(inbox_->frames.front());
    inbox_->frames.pop_front();
    return frame;
  }
  [[nodiscard]] std::optional<int> end() const noexcept override { return end_; }

  void disconnect() noexcept override {
    const std::lock_guard lock(port_.mutex());
    if (std::exchange(inbox_->event, nullptr) == nullptr || std::exchange(inbox_->end, 0) == 0) return;
    try {
      post(ControlInboxes::kClosing, {});
    } catch (const std::exception&) {
      // There is no memory. The other rank notices the end of the line instead.
    }
  }

  [[nodiscard]] std::string device() const override {
    const std::lock_guard lock(port_.mutex());
    const Line* const line = port_.line_to(other_.name);
    return line == nullptr ? "" : line->device();
  }
  [[nodiscard]] Clock::duration round_trip() const noexcept override {
    const std::lock_guard lock(port_.mutex());
    const Line* const line = port_.line_to(other_.name);
    return line == nullptr ? Clock::duration() : line->shortest_round_trip();
  }

 private:
  void post(std::uint32_t kind, Bytes payload) {
    Line* const line = port_.line_to(other_.name);
    if (line == nullptr) return;
    ControlInboxes::send(*line, other_.session, kind, payload);
    if (!line->is_flushed()) port_.wake();
  }

  std::shared_ptr<OpenSession> session_;
  Port& port_;
  SessionAddress other_;
  Event event_;
  ControlInboxes::Inbox* inbox_;
  std::optional<int> end_;
};

class LineNetwork final : public ControlNetwork {
 public:
  LineNetwork(std::shared_ptr<Port> port, std::string_view interface, const SocketAddress& outer)
      : session_(std::make_shared<OpenSession>(std::move(port))), port_(session_->port()) {
    const std::lock_guard lock(port_.mutex());
    port_.lines().prefer_device(interface);
    port_.lines().add_outer_address(outer);
    address_ = port_.lines().self().contact.short_blob();
    append(address_, SessionAddress{port_.lines().self().name, session_->number()});
  }

  [[nodiscard]] Blob address() const override { return address_; }

  void connect(int rank, Bytes address, bool /*same_host*/, double timeout_seconds) override {
    constexpr double kNoRouteSeconds = 4;  // This is enough for both sides to try eight addresses.
    const auto other = ByteReader(address.last(std::min(address.size(), sizeof(SessionAddress)))).get<SessionAddress>();
    awaited_.push_back(
        {rank, other, Contact::from_blob(address), Deadline::in(std::min(kNoRouteSeconds, timeout_seconds / 3))});
  }

  std::vector<Outcome> step() override {
    constexpr std::size_t kFilesOfPeer = 4;  // These are the line, a data connection and an event.
    if (!std::exchange(has_room_, true))
      make_room_for_files(kFilesOfPeer * awaited_.size(), sentence("a rank with ", awaited_.size(), " neighbours"));
    session_->state().lines_changed.clear();
    std::vector<Outcome> outcomes;
    std::erase_if(awaited_, [&](const Awaited& each) {
      std::optional<std::string> no_route = result_of(each);
      if (!no_route) return false;
      auto connection = no_route->empty() ? std::make_unique<LineConnection>(session_, each.address) : nullptr;
      outcomes.push_back({each.rank, std::move(connection), std::move(*no_route)});
      return true;
    });
    if (!awaited_.empty()) port_.wake();
    return outcomes;
  }

  [[nodiscard]] std::vector<pollfd> waits_for() const override {
    return {{session_->state().lines_changed.fd(), POLLIN, 0}};
  }

  [[nodiscard]] std::string report(int rank) const override {
    const auto other = std::ranges::find(awaited_, rank, &Awaited::rank);
    const std::lock_guard lock(port_.mutex());
    Line* const line = other == awaited_.end() ? nullptr : port_.line_to(other->address.name);
    return line == nullptr || line->call() == nullptr ? "" : line->call()->report();
  }

 private:
  struct Awaited {
    int rank;
    SessionAddress address;
    Contact contact;
    Deadline patience;
  };

  /// Returns nothing while the line is being made, and otherwise Outcome::no_route.
  std::optional<std::string> result_of(const Awaited& other) {
    const std::lock_guard lock(port_.mutex());
    std::map<Name, ControlInboxes::Inbox>& inboxes = session_->state().inboxes;
    Line& line = port_.lines().to(other.address.name);
    line.introduce(other.contact);
    if (line.reach() == Reach::alive) inboxes.try_emplace(other.address.name);
    if (line.reach() == Reach::dead) inboxes[other.address.name].end = 0;
    if (inboxes.contains(other.address.name)) return "";
    if (line.call() != nullptr && line.call()->has_no_route() && other.patience.expired()) return line.call()->report();
    return std::nullopt;
  }

  std::shared_ptr<OpenSession> session_;
  Port& port_;
  Blob address_;
  std::vector<Awaited> awaited_;
  bool has_room_ = false;
};

}  // namespace
}  // namespace group

std::unique_ptr<ControlNetwork> control_by_lines(std::shared_ptr<group::Port> port, std::string_view interface,
                                                 const SocketAddress& outer) {
  return std::make_unique<group::LineNetwork>(std::move(port), interface, outer);
}

}  // namespace gossamer
