#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "gossamer/gossamer.h"

namespace gossamer::mpi {

/// A piece up to this size travels in the message of its head. MPIs send such a message without a rendezvous.
inline constexpr std::size_t kShortBytes = 8000;
inline constexpr std::size_t kLongestPiece = 512 * 1024;

/// MPI's own words for an error, or else the error's number.
std::string error_text(const goss_messages& messages, int code);

/// Describes one piece of a message. MPI's own tags are too short for the library's tags.
struct Head {
  std::uint64_t tag = 0;
  std::uint64_t length = 0;  ///< of the whole message
  std::uint64_t offset = 0;  ///< of this piece
  std::uint64_t bytes = 0;   ///< of this piece
};

/// Hears of each peer's packets in the order in which they were sent.
class PacketHandler {
 public:
  virtual ~PacketHandler() = default;
  /// `piece` is valid only during the call.
  virtual void on_packet(int peer, const Head& head, Bytes piece) = 0;
  /// Whether a receive waits for a message of this peer.
  virtual bool awaits(int peer) = 0;
  /// MPI has finished with the oldest packet to this peer. The handler may send further packets.
  virtual void on_sent(int peer) = 0;
  /// The peer sends nothing more. If it has failed, it gives a cause, which is valid only during the call.
  virtual void on_farewell(int peer, std::optional<Bytes> cause) = 0;
};

/// The traffic of one endpoint, as MPI sees it. A packet is a head and a piece. Heads have one MPI tag, and one receive
/// for each peer waits for them. Long pieces follow under the next tag, and are received once their head has come. So
/// every receive of a piece has a matching send, and none is ever cancelled.
///
/// While awaited pieces are on their way, the long pieces of other peers are held back. Otherwise a peer that is a step
/// ahead would take a part of the link from the message that this rank needs first. In a hypercube that delay would
/// grow with each step.
///
/// MPI gets only memory of this object, and never a caller's buffer: MPI cannot take a message back, but a call that
/// fails must return its buffers at once. This object must live until is_drained().
///
/// The functions throw `system` if MPI returns an error. Not thread-safe.
class Packets {
 public:
  static constexpr int kTags = 2;  ///< so many from `first_tag` on

  /// `messages` must outlive this object.
  Packets(const goss_messages& messages, void* channel, int first_tag) noexcept
      : messages_(messages), channel_(channel), head_tag_(first_tag), piece_tag_(first_tag + 1) {}
  Packets(Packets&&) = delete;

  /// The peer must connect to this rank, too.
  void connect(int peer);
  /// Copies the piece, which has head.bytes.
  void send(int peer, const Head& head, Bytes piece);
  /// Returns whether any request has completed. Without a handler the packets are dropped.
  bool poll(PacketHandler* handler, bool block);
  /// Sends the last packet to every peer. A failure's `cause` has at most kShortBytes. A second call does nothing.
  void say_farewell(std::optional<Bytes> cause = std::nullopt);
  /// Cancels the receives that wait for heads. Nothing may be called afterwards.
  void give_up() noexcept;

  /// Whether MPI has no request left. Then all peers have said farewell, and no message is on its way to this rank.
  [[nodiscard]] bool is_drained() const noexcept { return owners_.empty() && !is_broken_; }
  /// Whether MPI has returned an error.
  [[nodiscard]] bool is_broken() const noexcept { return is_broken_; }

 private:
  struct Peer;
  struct Packet {
    Peer* peer = nullptr;
    int requests = 0;         // MPI has not finished with so many.
    bool is_held = false;     // The receive of its long piece has not been started.
    bool is_awaited = false;  // Its long piece counts in awaited_pieces_.
    std::array<std::byte, sizeof(Head) + kShortBytes> front{};
    std::vector<std::byte> long_piece;

    [[nodiscard]] Head head() const { return ByteReader(front).get<Head>(); }
  };
  using Queue = std::list<Packet>;
  struct Peer {
    int rank = -1;
    Queue in;
    Queue out;
    Packet* listening = nullptr;  // This packet waits for the next head. It is the last one of `in`.
  };

  Packet& append(Queue& queue, Peer& peer);
  MutableBytes add_long_piece(Packet& packet, std::size_t bytes);
  void recycle_first(Queue& queue);
  void listen(Peer& peer);
  void on_head(Peer& peer);
  void receive_held_pieces(PacketHandler* handler);
  void hand_over(Peer& peer, PacketHandler* handler);

  void start_send(Packet& packet, int tag, Bytes data);
  void start_receive(Packet& packet, int tag, MutableBytes buffer);
  void* add_request(Packet& packet);
  void* request_at(std::size_t index) noexcept { return &requests_[index * messages_.request_bytes]; }
  Packet* take_completed(bool block);
  void check(int code, const char* function);

  const goss_messages& messages_;
  void* channel_;
  int head_tag_;
  int piece_tag_;
  std::map<int, Peer> peers_;
  std::vector<std::byte> requests_;  // MPI wants its requests side by side.
  std::vector<Packet*> owners_;      // Each request belongs to the packet with the same index.
  std::vector<Packet*> held_;        // They are in the order in which their heads have come.
  std::size_t awaited_pieces_ = 0;   // So many are on their way.
  Queue spare_packets_;
  std::vector<std::vector<std::byte>> spare_pieces_;  // The last one is the most likely to be in a cache.
  bool has_said_farewell_ = false;
  bool is_broken_ = false;
};

}  // namespace gossamer::mpi
