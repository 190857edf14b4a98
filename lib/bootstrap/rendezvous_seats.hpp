#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/bootstrap/rendezvous.hpp"

namespace gossamer {

/// The root's record of the tree of a rendezvous. A seat's number is never used again, so that late news about a
/// member cannot be taken for news about its successor. This class has no sockets and no clock.
class RendezvousSeats {
 public:
  /// What the root knows of the process on a seat.
  struct Member {
    int rank = 0;
    std::uint64_t token = 0;  ///< see rendezvous_wire::Hello, also for the port
    std::uint16_t port = 0;
    std::string address{};        ///< from which it has reached the root
    bool is_beside_root = false;  ///< It runs on the root's host.
  };
  struct Seat {
    Member member{};
    std::uint32_t parent = 0;
    std::uint32_t depth = 0;
    int room = 0;              ///< for so many more children
    bool is_taken = true;      ///< False once the member has left, or a rank above it.
    bool has_arrived = false;  ///< The member is connected to its parent.
    std::vector<std::uint32_t> children{};
  };
  static constexpr std::uint32_t kRoot = 0;

  explicit RendezvousSeats(const Rendezvous& rendezvous);

  /// Seats a member whose rank has no seat, as near to the root as there is room. Returns the seat.
  std::uint32_t add(Member member);
  /// The member on this seat has connected to its parent.
  void confirm(std::uint32_t seat);
  /// The member cannot reach its parent, and becomes a child of the root. The parent gets no other child for it.
  void move_to_root(std::uint32_t seat);
  /// Frees a seat that is taken, and all seats below it.
  void vacate(std::uint32_t seat);

  [[nodiscard]] const Seat& operator[](std::uint32_t seat) const { return seats_[seat]; }
  [[nodiscard]] std::optional<std::uint32_t> seat_of(int rank) const {
    return by_rank_[static_cast<std::size_t>(rank)];
  }
  /// Whether this seat exists, is taken, and has the rank `parent` above it.
  [[nodiscard]] bool is_child_of(std::uint32_t seat, int parent) const;
  /// "rank 3 (10.0.0.3:4242)"
  [[nodiscard]] std::string name_of(std::uint32_t seat) const;
  [[nodiscard]] bool have_all_arrived() const noexcept { return arrived_ == by_rank_.size(); }
  /// Returns the ranks that have not arrived, ascending.
  [[nodiscard]] std::vector<int> missing() const;

 private:
  void change_room(std::uint32_t seat, int by);

  int most_children_;
  std::vector<Seat> seats_;
  std::vector<std::optional<std::uint32_t>> by_rank_;
  std::set<std::pair<std::uint32_t, std::uint32_t>> with_room_;  // These are depths and seats.
  std::size_t arrived_ = 0;
};

}  // namespace gossamer
