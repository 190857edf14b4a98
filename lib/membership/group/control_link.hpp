#pragma once

#include "lib/membership/group/connection_pair.hpp"
#include "lib/membership/group/liveness.hpp"
#include "lib/membership/group/long_frames.hpp"

namespace gossamer::group {

/// Carries frames and heartbeats between this node and one other node, over a ConnectionPair. A Liveness judges the
/// other node by what comes. No function blocks.
class ControlLink {
 public:
  /// Kinds of frames from this one on are the caller's.
  static constexpr std::uint32_t kFirstKind = 16;
  static constexpr std::size_t kLongestFrame = std::size_t{4} << 20;

  /// `self` must outlive the control link.
  ControlLink(const Identity& self, NodeId other) : self_(self), pair_(self, other) {}
  /// Unless the control link has been given up, the other side takes this process for dead.
  ~ControlLink() = default;
  ControlLink(ControlLink&&) = delete;

  [[nodiscard]] ConnectionPair& connections() noexcept { return pair_; }
  [[nodiscard]] const ConnectionPair& connections() const noexcept { return pair_; }
  [[nodiscard]] const Liveness& liveness() const noexcept { return liveness_; }
  [[nodiscard]] std::optional<Reach> reach() const noexcept { return liveness_.reach(); }
  [[nodiscard]] const std::optional<Contact>& contact() const noexcept { return pair_.contact(); }

  /// Takes a connection that the other process has dialled.
  void take_call(ProvenConnection connection);
  [[nodiscard]] bool needs_way_back() noexcept { return !has_died_ && pair_.needs_way_back(); }
  /// Ends the outgoing connection in a way that proves nothing.
  void give_up() noexcept;

  /// Frames wait while the first connection is being made, and are dropped while a lost control link has none.
  void send(std::uint32_t kind, Bytes payload);
  /// Sends a frame of any length that ChunkInbox allows.
  void send_long(std::uint32_t kind, std::shared_ptr<const Blob> payload);
  void drop_waiting_long() noexcept { long_out_.drop_waiting(); }
  /// Sends a packet of the full size, which the other side ignores. So no later frame arrives over a path that passes
  /// only small packets, and the control link gets lost.
  void pad();
  void beat();
  /// Beats unless the other side allows a longer pause.
  void beat_if_due(Clock::time_point now);
  /// Lets the other side pause so long between two heartbeats. Zero stands for the usual interval.
  void allow_pause(std::chrono::milliseconds pause, Clock::time_point now) {
    if (liveness_.allow_pause(pause, now)) beat();
  }

  /// Dials, and sends what waits. `ready`: the descriptors that have something to report, ascending.
  void write(const std::vector<int>& ready);
  /// Appends the frames that have come. Returns how late they were, if anything has come. Throws `memory`.
  std::optional<Seconds> read(std::vector<Frame>& frames, Clock::time_point now);
  /// Returns the changes of reach() since the last call, in order.
  std::vector<Reach> judge(Seconds patience, Clock::time_point now);
  void excuse(Clock::duration absence) noexcept { liveness_.excuse(absence, Clock::now()); }
  /// Appends the descriptors that read() and write() wait for.
  void add_to(std::vector<pollfd>& ready) const;
  /// Whether any of the descriptors is this control link's, or the control link is being dialled.
  [[nodiscard]] bool is_due(const std::vector<int>& ready) const noexcept;
  /// When read() and write() are due, even if no descriptor is ready.
  [[nodiscard]] Clock::time_point due(Clock::time_point now) const noexcept;

  /// Whether heartbeats are missing on a connection that has not ended.
  [[nodiscard]] bool is_silent() const noexcept { return pair_.incoming() != nullptr && !liveness_.is_mutual(); }
  /// Whether handshakes succeed again and again, and yet no heartbeats pass behind the padding.
  [[nodiscard]] bool loses_long_packets() const noexcept { return futile_connections_ >= 4; }
  [[nodiscard]] bool can_send() const noexcept { return pair_.outgoing() != nullptr; }
  /// Whether the system has all that was to be sent, or the control link is lost.
  [[nodiscard]] bool is_flushed() const noexcept;
  [[nodiscard]] std::uint64_t long_bytes() const noexcept { return long_in_.bytes(); }
  [[nodiscard]] std::uint64_t long_bytes_to_come() const noexcept { return long_in_.lacking(); }

  /// Whether the other process is or was a member.
  bool of_member = false;

 private:
  void take_outgoing(ProvenConnection connection);
  void take_incoming(ProvenConnection connection);
  void take(Frame frame, std::vector<Frame>& frames);

  const Identity& self_;
  ConnectionPair pair_;
  Liveness liveness_{Clock::now(), self_.patience};
  LongFrameSender long_out_;
  LongFrameReceiver long_in_;
  std::vector<Frame> waiting_;               // These frames wait for the first outgoing connection.
  std::optional<Clock::time_point> beaten_;  // It is empty if the last heartbeat could not be sent.
  int futile_connections_ = 0;               // So many have been made since the two nodes have last heard each other.
  bool has_died_ = false;                    // Once it is true, there is no incoming connection any more.
};

}  // namespace gossamer::group
