#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/membership/group/handshake.hpp"

namespace gossamer::group {

/// The two TCP connections of a ControlLink, on each of which only one side sends. Each side dials the connection on
/// which it sends. A side that is never called also dials the other connection, the *way back*. No function blocks.
///
/// When a process ends, its kernel resets connections on which bytes are unread, as a firewall might, and closes the
/// others in order. So the end of the incoming connection proves a death, if it comes from the other process's kernel.
/// A proxy closes in order whenever it likes.
class ConnectionPair {
 public:
  /// `self` must outlive the pair.
  ConnectionPair(const Identity& self, NodeId other) : self_(self), other_(other) {}

  /// Says where the other process listens. While this process cannot send, a further contact adds addresses to dial.
  void introduce(const Contact& contact);
  /// The other process listens at this address.
  void prefer(const SocketAddress& address);
  /// Learns where a process listens that has called this one.
  void note_call(const ProvenConnection& connection);
  /// These two functions go on dialling, and return the connection once there is one.
  std::optional<ProvenConnection> dial();
  std::optional<ProvenConnection> dial_way_back(bool hears, Clock::time_point heard);
  /// Says whether those two functions dial with small packets even without has_small_packets().
  void dial_small(bool is_small) noexcept { dials_small_ = is_small; }
  void take_outgoing(ProvenConnection connection);
  void take_incoming(ProvenConnection connection);
  /// Ends all dialling, and the outgoing connection in a way that proves nothing.
  void reset_outgoing() noexcept;
  void drop_incoming() noexcept { in_.reset(); }
  /// Notes that frames have come. A reset before them may look like an end in order, since sending the welcome takes
  /// the error.
  void note_frames() noexcept { has_spoken_ = true; }
  /// Lets a far connection change to BBR when that is due.
  void choose_congestion() noexcept;

  /// Each of the two is null without that connection.
  [[nodiscard]] FrameStream* outgoing() const noexcept { return out_ ? &out_->stream : nullptr; }
  [[nodiscard]] FrameStream* incoming() const noexcept { return in_.get(); }
  /// The outgoing connection has come or gone at this time.
  [[nodiscard]] Clock::time_point outgoing_since() const noexcept { return out_since_; }
  /// Whether the incoming connection is known to work. One that has come during the steps must have carried frames.
  [[nodiscard]] bool is_heard() const noexcept { return in_ && (has_spoken_ || !came_in_steps_); }
  /// Whether the way in which the incoming connection has ended proves the death of the other process.
  [[nodiscard]] bool proves_death() const noexcept {
    return in_->ended() && in_->end_reason() == 0 && has_spoken_ && is_direct_ && self_.trusts_closes;
  }
  /// Whether the system has sent the same packet in vain several times. It would wait twice as long each time, also
  /// after the way is open again.
  [[nodiscard]] bool is_stalled() const noexcept;
  /// The kernel of a stopped process goes on acknowledging heartbeats, or the probes of its full buffer.
  [[nodiscard]] bool is_acknowledged_within(Seconds time) const noexcept;
  /// Whether this process has no connection on which it can send, and none is about to be made.
  [[nodiscard]] bool needs_way_back() noexcept { return !out_ && !(handshake_ && handshake_->has_said_hello()); }
  /// Whether dial() or dial_way_back() has work.
  [[nodiscard]] bool dials(bool hears) const noexcept {
    return out_ ? has_dialled_ && !hears && !was_called_ : !addresses_.empty();
  }
  /// Appends the descriptors of the dialling.
  void add_calls_to(std::vector<pollfd>& ready) const;

  /// The contact includes the address at which this process has seen the other through NAT.
  [[nodiscard]] const std::optional<Contact>& contact() const noexcept { return contact_; }
  /// The attempts to call the other process; null unless they are under way.
  [[nodiscard]] OutgoingHandshake* call() noexcept { return handshake_ ? &*handshake_ : nullptr; }
  /// Of the two ends of a working pair, exactly one dials first. That end has called the other with success.
  [[nodiscard]] bool dials_first() const noexcept { return has_dialled_ && (!was_called_ || self_.id < other_); }
  /// Where this process can dial data connections; empty if nowhere.
  [[nodiscard]] std::vector<SocketAddress> data_addresses() const;
  /// Whether either connection has small packets. The data connections then need them, too.
  [[nodiscard]] bool has_small_packets() const noexcept;
  /// Whether either process has named a device for data, so that this pair proves little about their way.
  [[nodiscard]] bool has_data_device() const noexcept {
    return !data_contact_.addresses.empty() || !self_.data_contact.addresses.empty();
  }
  [[nodiscard]] Seconds round_trip() const noexcept { return round_trip_; }
  [[nodiscard]] bool is_far() const noexcept;
  /// The kernel's present figure, which may be lower than that after the handshake.
  [[nodiscard]] Clock::duration shortest_round_trip() const noexcept;
  /// See local_device(). Both ends name the network of the same connection.
  [[nodiscard]] const std::string& device() const noexcept { return dials_first() ? device_out_ : device_in_; }

 private:
  struct Outgoing {
    explicit Outgoing(FrameStream connection) : stream(std::move(connection)), guard(std::in_place, stream.fd()) {}

    FrameStream stream;
    std::optional<ClosedInChildren> guard;
    bool has_reno = false;
  };

  [[nodiscard]] std::vector<SocketAddress>::iterator find(const SocketAddress& address) noexcept;
  void note_new_address() noexcept;
  [[nodiscard]] std::uint64_t token() const noexcept { return contact_ ? contact_->token : 0; }

  const Identity& self_;
  NodeId other_;
  std::optional<Contact> contact_;  // It is set before any connection is taken.
  Contact data_contact_;
  std::vector<SocketAddress> addresses_;  // The address that has worked comes first.
  std::optional<OutgoingHandshake> handshake_;
  bool has_new_address_ = false;  // handshake_ lacks one of addresses_.
  std::optional<OutgoingHandshake> way_back_;
  std::unique_ptr<Outgoing> out_;
  std::unique_ptr<FrameStream> in_;
  Clock::time_point out_since_{};
  bool has_dialled_ = false;  // This side has dialled out_.
  bool dials_small_ = false;
  bool was_called_ = false;     // The other side has dialled some in_.
  bool has_spoken_ = false;     // Frames have come on in_.
  bool came_in_steps_ = false;  // in_ has come after this process had begun its steps.
  bool is_direct_ = false;      // See ProvenConnection, for in_.
  Seconds round_trip_{0};
  std::string device_out_;
  std::string device_in_;
};

}  // namespace gossamer::group
