#include "lib/bootstrap/rendezvous_seats.hpp"

namespace gossamer {

RendezvousSeats::RendezvousSeats(const Rendezvous& rendezvous)
    : most_children_(rendezvous.is_star() ? rendezvous.size : rendezvous.radix),
      seats_(1),
      by_rank_(static_cast<std::size_t>(rendezvous.size)) {
  by_rank_.front() = kRoot;
  change_room(kRoot, most_children_);
  confirm(kRoot);
}

std::uint32_t RendezvousSeats::add(Member member) {
  const auto seat = static_cast<std::uint32_t>(seats_.size());
  const std::uint32_t parent = with_room_.empty() ? kRoot : with_room_.begin()->second;
  by_rank_[static_cast<std::size_t>(member.rank)] = seat;
  seats_.push_back({.member = std::move(member), .parent = parent, .depth = seats_[parent].depth + 1});
  seats_[parent].children.push_back(seat);
  change_room(parent, -1);
  change_room(seat, most_children_);
  return seat;
}

void RendezvousSeats::confirm(std::uint32_t seat) {
  if (!std::exchange(seats_[seat].has_arrived, true)) ++arrived_;
}

void RendezvousSeats::move_to_root(std::uint32_t seat) {
  std::erase(seats_[seats_[seat].parent].children, seat);
  seats_[seat].parent = kRoot;
  seats_[kRoot].children.push_back(seat);
  change_room(kRoot, -1);
}

void RendezvousSeats::vacate(std::uint32_t seat) {
  Seat& gone = seats_[seat];
  while (!gone.children.empty()) vacate(gone.children.back());
  gone.is_taken = false;
  if (gone.has_arrived) --arrived_;
  by_rank_[static_cast<std::size_t>(gone.member.rank)].reset();
  change_room(seat, -gone.room);
  std::erase(seats_[gone.parent].children, seat);
  change_room(gone.parent, 1);
}

void RendezvousSeats::change_room(std::uint32_t seat, int by) {
  seats_[seat].room += by;
  if (seats_[seat].room > 0) {
    with_room_.emplace(seats_[seat].depth, seat);
  } else {
    with_room_.erase({seats_[seat].depth, seat});
  }
}

bool RendezvousSeats::is_child_of(std::uint32_t seat, int parent) const {
  if (seat == kRoot || seat >= seats_.size()) return false;
  return seats_[seat].is_taken && seats_[seats_[seat].parent].member.rank == parent;
}

std::string RendezvousSeats::name_of(std::uint32_t seat) const {
  return sentence("rank ", seats_[seat].member.rank, " (", seats_[seat].member.address, ")");
}

std::vector<int> RendezvousSeats::missing() const {
  std::vector<int> ranks;
  for (std::size_t rank = 0; rank < by_rank_.size(); ++rank) {
    if (!by_rank_[rank] || !seats_[*by_rank_[rank]].has_arrived) ranks.push_back(static_cast<int>(rank));
  }
  return ranks;
}

}  // namespace gossamer
