#include "base/blob.hpp"
#include "lib/membership/control_network.hpp"
#include "lib/membership/group/node_listener.hpp"
#include "net/open_files.hpp"

namespace gossamer {
namespace group {
namespace {

/// This is the end of a ControlNetwork's address.
struct SessionAddress {
  NodeId id;
  std::uint64_t session;
};

/// Keeps a session of the listener open. The listener's mutex must be free when the object is made and destroyed.
class OpenSession {
 public:
  explicit OpenSession(std::shared_ptr<NodeListener> listener) : listener_(std::move(listener)) {
    const Lock lock(listener_->mutex());
    number_ = listener_->inboxes().open();
    state_ = &listener_->inboxes().at(number_);
  }
  ~OpenSession() {
    const Lock lock(listener_->mutex());
    listener_->inboxes().close(number_);
  }
  OpenSession(OpenSession&&) = delete;

  [[nodiscard]] NodeListener& listener() const noexcept { return *listener_; }
  [[nodiscard]] std::uint64_t number() const noexcept { return number_; }
  [[nodiscard]] ControlInboxes::Session& state() const noexcept { return *state_; }

 private:
  std::shared_ptr<NodeListener> listener_;
  std::uint64_t number_;
  ControlInboxes::Session* state_;
};

class LinkConnection final : public ControlConnection {
 public:
  LinkConnection(std::shared_ptr<OpenSession> session, const SessionAddress& other)
      : session_(std::move(session)), listener_(session_->listener()), other_(other) {
    const Lock lock(listener_.mutex());
    inbox_ = &session_->state().inboxes.at(other.id);
    inbox_->event = &event_;
  }
  ~LinkConnection() override { LinkConnection::disconnect(); }
  LinkConnection(LinkConnection&&) = delete;

  [[nodiscard]] int fd() const noexcept override { return event_.fd(); }
  void accept_up_to(std::size_t /*largest*/) noexcept override {}  // The inbox has a limit of its own.
  [[nodiscard]] bool wants_write() const noexcept override { return false; }

  void send(std::uint32_t kind, Bytes payload) override {
    const Lock lock(listener_.mutex());
    post(kind, payload);
  }

  std::optional<Frame> next() override {
    const Lock lock(listener_.mutex());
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
    const Lock lock(listener_.mutex());
    if (std::exchange(inbox_->event, nullptr) == nullptr || std::exchange(inbox_->end, 0) == 0) return;
    try {
      post(ControlInboxes::kClosing, {});
    } catch (const std::exception&) {
      // There is no memory. The other rank notices the end of the control link instead.
    }
  }

  [[nodiscard]] std::string device() const override {
    const Lock lock(listener_.mutex());
    const ControlLink* const link = listener_.link_to(other_.id);
    return link == nullptr ? "" : link->connections().device();
  }
  [[nodiscard]] Clock::duration round_trip() const noexcept override {
    const Lock lock(listener_.mutex());
    const ControlLink* const link = listener_.link_to(other_.id);
    return link == nullptr ? Clock::duration() : link->connections().shortest_round_trip();
  }

 private:
  void post(std::uint32_t kind, Bytes payload) GOSSAMER_REQUIRES(listener_.mutex()) {
    ControlLink* const link = listener_.link_to(other_.id);
    if (link == nullptr) return;
    ControlInboxes::send(*link, other_.session, kind, payload);
    if (!link->is_flushed()) listener_.wake();
  }

  std::shared_ptr<OpenSession> session_;
  NodeListener& listener_;
  SessionAddress other_;
  Event event_;
  ControlInboxes::Inbox* inbox_;
  std::optional<int> end_;
};

class LinkNetwork final : public ControlNetwork {
 public:
  LinkNetwork(std::shared_ptr<NodeListener> listener, std::string_view interface, const SocketAddress& outer)
      : session_(std::make_shared<OpenSession>(std::move(listener))), listener_(session_->listener()) {
    const Lock lock(listener_.mutex());
    listener_.links().prefer_device(interface);
    listener_.links().add_outer_address(outer);
    address_ = listener_.links().self().contact.short_blob();
    append(address_, SessionAddress{listener_.links().self().id, session_->number()});
  }

  [[nodiscard]] Blob address() const override { return address_; }

  void connect(int rank, Bytes address, bool /*same_host*/, double timeout_seconds) override {
    constexpr double kNoRouteSeconds = 4;  // This is enough for both sides to try eight addresses.
    const auto other = ByteReader(address.last(std::min(address.size(), sizeof(SessionAddress)))).get<SessionAddress>();
    awaited_.push_back(
        {rank, other, Contact::from_blob(address), Deadline::in(std::min(kNoRouteSeconds, timeout_seconds / 3))});
  }

  std::vector<Outcome> step() override {
    constexpr std::size_t kFilesOfPeer = 4;  // These are the control link, a data connection and an event.
    if (!std::exchange(has_room_, true))
      make_room_for_files(kFilesOfPeer * awaited_.size(), sentence("a rank with ", awaited_.size(), " neighbours"));
    session_->state().links_changed.clear();
    std::vector<Outcome> outcomes;
    std::erase_if(awaited_, [&](const Awaited& each) {
      std::optional<std::string> no_route = result_of(each);
      if (!no_route) return false;
      auto connection = no_route->empty() ? std::make_unique<LinkConnection>(session_, each.address) : nullptr;
      outcomes.push_back({each.rank, std::move(connection), std::move(*no_route)});
      return true;
    });
    if (!awaited_.empty()) listener_.wake();
    return outcomes;
  }

  [[nodiscard]] std::vector<pollfd> waits_for() const override {
    return {{session_->state().links_changed.fd(), POLLIN, 0}};
  }

  [[nodiscard]] std::string report(int rank) const override {
    const auto other = std::ranges::find(awaited_, rank, &Awaited::rank);
    const Lock lock(listener_.mutex());
    ControlLink* const link = other == awaited_.end() ? nullptr : listener_.link_to(other->address.id);
    return link == nullptr || link->connections().call() == nullptr ? "" : link->connections().call()->report();
  }

 private:
  struct Awaited {
    int rank;
    SessionAddress address;
    Contact contact;
    Deadline patience;
  };

  /// Returns nothing while the control link is being made, and otherwise Outcome::no_route.
  std::optional<std::string> result_of(const Awaited& other) {
    const Lock lock(listener_.mutex());
    std::map<NodeId, ControlInboxes::Inbox>& inboxes = session_->state().inboxes;
    ControlLink& link = listener_.links().to(other.address.id);
    link.connections().introduce(other.contact);
    if (link.reach() == Reach::alive) inboxes.try_emplace(other.address.id);
    if (link.reach() == Reach::dead) inboxes[other.address.id].end = 0;
    if (inboxes.contains(other.address.id)) return "";
    if (link.connections().call() != nullptr && link.connections().call()->has_no_route() && other.patience.expired())
      return link.connections().call()->report();
    return std::nullopt;
  }

  std::shared_ptr<OpenSession> session_;
  NodeListener& listener_;
  Blob address_;
  std::vector<Awaited> awaited_;
  bool has_room_ = false;
};

}  // namespace
}  // namespace group

std::unique_ptr<ControlNetwork> control_by_links(std::shared_ptr<group::NodeListener> listener,
                                                 std::string_view interface, const SocketAddress& outer) {
  return std::make_unique<group::LinkNetwork>(std::move(listener), interface, outer);
}

}  // namespace gossamer
