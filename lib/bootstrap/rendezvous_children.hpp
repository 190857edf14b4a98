#pragma once

#include <cstdint>
#include <list>
#include <vector>

#include "lib/bootstrap/rendezvous.hpp"
#include "lib/bootstrap/rendezvous_wire.hpp"

namespace gossamer {

/// The connections of a rank to its children in the tree of a rendezvous.
class RendezvousChildren {
 public:
  struct Child {
    std::uint32_t seat;
    int rank;
    FrameStream stream;
    bool has_sent_all = false;  ///< The blobs of its subtree have come in this exchange.
    std::size_t bytes = 0;      ///< So many have come in this exchange, with their bookkeeping.
  };

  /// `rendezvous` must outlive this object.
  explicit RendezvousChildren(const Rendezvous& rendezvous) noexcept : rendezvous_(rendezvous) {}

  void add(Child child);
  /// Returns the frames that have come, without waiting. A child whose connection has ended, carries no frames, or
  /// carries more than a subtree has to say is removed, and a frame `left` stands for it.
  std::vector<Frame> read();
  /// Appends the descriptors that read() waits for.
  void add_to(std::vector<pollfd>& ready);
  [[nodiscard]] bool have_sent_all() const noexcept;
  /// Whether packets to a child get lost again and again, or did so when that child went.
  [[nodiscard]] bool loses_packets() const noexcept;

  /// Sends a frame without payload to all children.
  void tell(rendezvous_wire::Kind kind);
  /// Ends an exchange: sends its result, and waits until the system has taken all of it. Throws `timeout`.
  void deliver(Bytes result, int exchange);
  /// Lets the calls of all ranks below this one fail by `error`, and closes the connections. Blocks for a moment.
  void dismiss(const Error& error);
  /// Closes the connections without a word.
  void clear() noexcept { children_.clear(); }

 private:
  [[nodiscard]] std::size_t largest_frame() const noexcept;

  const Rendezvous& rendezvous_;
  std::list<Child> children_;
  bool has_lost_packets_ = false;
};

}  // namespace gossamer
