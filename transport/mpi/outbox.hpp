#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <list>

#include "transport/mpi/packets.hpp"
#include "transport/transport.hpp"

namespace gossamer::mpi {

/// Cuts the messages to one peer into packets. A send ends only when MPI has finished with its last packet, since most
/// MPIs move nothing while the program computes.
class Outbox {
 public:
  Outbox(Packets& packets, int peer, std::size_t piece_bytes) noexcept
      : packets_(packets), peer_(peer), piece_bytes_(piece_bytes) {}

  /// Makes the transfer pending. flush() must follow.
  void add(std::uint64_t tag, Bytes data, Transfer& transfer);
  /// Sends as many packets as the window allows.
  void flush();
  /// See PacketHandler::on_sent().
  void on_sent();
  /// Sends no further piece of the message.
  void abandon(const Transfer& transfer) noexcept;
  /// Ends all pending sends. Returns whether there were any.
  bool fail_all(Status status) noexcept;
  [[nodiscard]] std::size_t piece_bytes() const noexcept { return piece_bytes_; }

 private:
  /// So many packets are with MPI at most. That bounds the memory for copies here, but not on the peer: MPI ends the
  /// send of a short piece before the peer has received that piece.
  static constexpr std::size_t kWindow = 64;

  struct Send {
    Transfer* transfer = nullptr;
    Head next;
    Bytes data;
  };

  Packets& packets_;
  int peer_;
  std::size_t piece_bytes_;
  std::list<Send> queued_;
  std::list<Send> spare_;
  std::array<Transfer*, kWindow> ending_{};  // For each packet under way: the send that ends with it, or null.
  std::size_t started_ = 0;                  // These two count packets.
  std::size_t ended_ = 0;
};

}  // namespace gossamer::mpi
