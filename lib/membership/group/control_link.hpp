#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/membership/group/ballots.hpp"
#include "lib/membership/group/handshake.hpp"
#include "lib/membership/group/packing.hpp"

namespace gossamer::group {

/// What this process has to do with another one: two TCP connections, on each of which only one side sends. Each
/// side dials the connection on which it sends. A side that is never called also dials the other connection, the *way
/// back*. When a process ends, its kernel resets connections on which bytes are unread, as a firewall might, and closes
/// the others in order. So the end of the incoming connection proves a death, if it comes from the other process's
/// kernel: a proxy closes in order whenever it likes. No function blocks.
class ControlLink {
 public:
  /// Kinds of frames from this one on are the caller's.
  static constexpr std::uint32_t kFirstKind = 16;
  static constexpr std::size_t kLongestFrame = std::size_t{4} << 20;

  /// `self` must outlive the control link.
  ControlLink(const Identity& self, NodeId other) : self_(self), other_(other) {}
  /// Unless the control link has been given up, the other side takes this process for dead.
  ~ControlLink() = default;
  ControlLink(ControlLink&&) = delete;

  /// Says where the other process listens. While this process cannot send, a further contact adds addresses to dial.
  void introduce(const Contact& contact);
  /// Takes a connection that the other process has dialled.
  void take_call(ProvenConnection connection);
  /// Whether this process has no connection on which it can send, and none is about to be made.
  [[nodiscard]] bool needs_way_back() noexcept;
  /// The other process listens at this address.
  void prefer(const SocketAddress& address);
  /// Ends the outgoing connection in a way that proves nothing.
  void give_up() noexcept;

  /// Frames wait while the first connection is being made, and are dropped while a lost control link has none.
  void send(std::uint32_t kind, Bytes payload);
  /// A frame of any length that ChunkInbox allows, which other frames overtake. Members take none.
  void send_long(std::uint32_t kind, std::shared_ptr<const Blob> payload);
  /// Drops the long frames of which nothing has been sent yet.
  void drop_waiting_long() noexcept;
  /// Says that this process lives, whether it hears the other, and what its Identity says of its state.
  void beat();
  /// Beats unless the other side allows a longer pause.
  void beat_if_due(Clock::time_point now);
  /// Lets the other side pause so long between two heartbeats. Zero: for the usual interval.
  void allow_pause(std::chrono::milliseconds pause, Clock::time_point now);

  /// Dials, and sends what waits. `ready`: the descriptors that have something to report, ascending.
  void write(const std::vector<int>& ready);
  /// Appends the frames that have come. Returns what lateness() was, if anything has come. Throws `memory`.
  std::optional<Seconds> read(std::vector<Frame>& frames, Clock::time_point now);
  /// What has changed since the last call, in order.
  std::vector<Reach> judge(Seconds patience, Clock::time_point now);
  /// Does not count so much time, in which this process has not listened, as silence.
  void excuse(Clock::duration absence) noexcept;
  /// Appends the descriptors that read() and write() wait for.
  void add_to(std::vector<pollfd>& ready) const;

  /// Nothing while the first connections are being made.
  [[nodiscard]] std::optional<Reach> reach() const noexcept { return reach_; }
  [[nodiscard]] Seconds silence(Clock::time_point now) const noexcept { return now - heard_; }
  /// The part of the silence that no allowed pause and no fork() explains. It may be negative.
  [[nodiscard]] Seconds lateness(Clock::time_point now) const noexcept;
  /// The members that the other side has lost, as it last said.
  [[nodiscard]] const NodeIds& missed() const noexcept { return missed_; }
  /// The contact includes the address at which this process has seen the other through NAT.
  [[nodiscard]] const std::optional<Contact>& contact() const noexcept { return contact_; }
  /// Whether any of the descriptors is this control link's, or the control link is being dialled.
  [[nodiscard]] bool is_due(const std::vector<int>& ready) const noexcept;
  /// When read() and write() are due, even if no descriptor is ready.
  [[nodiscard]] Clock::time_point due(Clock::time_point now) const noexcept;
  /// Whether the control link works, and the other process says that it is a member.
  [[nodiscard]] bool leads_to_member() const noexcept { return reach_ == Reach::alive && says_member_; }
  /// See OutgoingHandshake::refusal().
  [[nodiscard]] std::string refusal() const { return handshake_ ? handshake_->refusal() : ""; }
  /// The attempts to call the other process; null unless they are under way.
  [[nodiscard]] OutgoingHandshake* call() noexcept { return handshake_ ? &*handshake_ : nullptr; }
  /// Of the two ends of a working control link, exactly one dials first. That end has called the other with success.
  [[nodiscard]] bool dials_first() const noexcept { return has_dialled_ && (!was_called_ || self_.id < other_); }
  /// Where this process can dial data connections; empty if nowhere.
  [[nodiscard]] std::vector<SocketAddress> data_addresses() const;
  /// Whether either process has named a device for data, so that the control link proves little about their way.
  [[nodiscard]] bool has_data_device() const noexcept {
    return !data_contact_.addresses.empty() || !self_.data_contact.addresses.empty();
  }
  /// Whether heartbeats are missing on a connection that has not ended.
  [[nodiscard]] bool is_silent() const noexcept { return in_ && !(hears_ && is_heard_); }
  [[nodiscard]] bool can_send() const noexcept { return out_ != nullptr; }
  /// Whether the system has all that was to be sent, or the control link is lost.
  [[nodiscard]] bool is_flushed() const noexcept;
  /// Bytes of long frames that have come so far.
  [[nodiscard]] std::uint64_t long_bytes() const noexcept { return long_bytes_; }
  [[nodiscard]] Seconds round_trip() const noexcept { return round_trip_; }
  [[nodiscard]] bool is_far() const noexcept;
  /// The kernel's present figure, which may be lower than that after the handshake.
  [[nodiscard]] Clock::duration shortest_round_trip() const noexcept;
  /// See local_device(). Both ends name the network of the same connection.
  [[nodiscard]] const std::string& device() const noexcept { return dials_first() ? device_out_ : device_in_; }

  /// Whether the other process is or was a member.
  bool of_member = false;

 private:
  struct Outgoing {
    explicit Outgoing(FrameStream connection) : stream(std::move(connection)), guard(std::in_place, stream.fd()) {}

    FrameStream stream;
    std::optional<ClosedInChildren> guard;
    bool has_reno = false;
  };
  struct ArrivingFrame {
    Frame frame;
    std::size_t lacking = 0;  // bytes
  };
  struct LongFrame {
    std::uint32_t kind;
    std::shared_ptr<const Blob> payload;
    std::size_t sent = 0;
  };

  [[nodiscard]] std::vector<SocketAddress>::iterator find(const SocketAddress& address) noexcept;
  void note_new_address() noexcept;
  void take_outgoing(ProvenConnection connection);
  void take_incoming(ProvenConnection connection);
  void dial();
  void dial_way_back();
  void write_long();
  void choose_congestion() noexcept;
  void send_piece(Bytes bytes);
  void take(Frame frame, std::vector<Frame>& frames);
  void begin_long(Bytes head);
  void take_piece(Bytes bytes, std::vector<Frame>& frames);
  [[nodiscard]] bool is_stalled() const noexcept;
  [[nodiscard]] bool is_only_stopped(Seconds patience) const noexcept;
  [[nodiscard]] std::uint64_t token() const noexcept { return contact_ ? contact_->token : 0; }

  const Identity& self_;
  NodeId other_;
  std::optional<Contact> contact_;
  Contact data_contact_;
  std::vector<SocketAddress> addresses_;  // that which has worked first
  std::optional<OutgoingHandshake> handshake_;
  std::optional<OutgoingHandshake> way_back_;
  std::unique_ptr<Outgoing> out_;
  Clock::time_point out_since_{};  // out_ has come or gone at this time.
  bool has_dialled_ = false;       // out_
  bool was_called_ = false;        // The other side has dialled some in_.
  std::optional<FrameStream> in_;
  // On in_, after the handshake. A reset before may look like an end in order: sending the welcome takes the error.
  bool has_spoken_ = false;
  bool is_direct_ = false;      // in_
  std::vector<Frame> waiting_;  // for out_
  std::deque<LongFrame> long_out_;
  ArrivingFrame long_in_;
  std::uint64_t long_bytes_ = 0;
  Seconds round_trip_{0};
  std::string device_out_;
  std::string device_in_;

  std::optional<Reach> reach_;
  Clock::time_point begun_ = Clock::now();
  Clock::time_point heard_ = begun_;
  bool hears_ = false;     // this process the other
  bool is_heard_ = false;  // as the other says
  bool says_member_ = false;
  bool says_forking_ = false;
  NodeIds missed_;
  std::chrono::milliseconds other_pause_{0};  // which this process allows
  std::chrono::milliseconds own_pause_{0};    // which the other allows
  Clock::time_point pause_cut_{};             // A pause that was allowed before has lasted until then.
  std::optional<Clock::time_point> beaten_;   // Nothing if the last heartbeat could not be sent.
  bool has_gap_ = false;                      // a connection has ended since judge(), perhaps with frames under way
  bool has_died_ = false;
};

}  // namespace gossamer::group
