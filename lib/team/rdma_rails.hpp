#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "topology/topology.hpp"
#include "transport/rdma.hpp"

/// Where ranks have several RDMA ports, each rank gets one. With several ports UCX would choose the pairs by itself,
/// and might join two networks that are not connected. Only one rank of each host, its scout, tries all ports.
namespace gossamer {

/// A set of rails, a bit for each.
using Rails = std::uint32_t;
constexpr std::size_t kMostRails = 32;

/// A datagram from a rank's port on one rail to a peer's port on a rail, and a datagram back.
struct RailTrial {
  int peer = 0;
  std::size_t own_rail = 0;
  std::size_t peer_rail = 0;
  bool is_doubtful = false;  ///< The trial may fail in a network that is in good order.

  bool operator==(const RailTrial&) const = default;
};

/// For each host that has ports, the first of the ranks that have most ports. In the order of the hosts' first ranks.
std::vector<int> scouts_of(std::span<const RdmaOffer> offers, std::span<const Place> places);

/// A rail joins the ports that are in the same slot on all hosts. Where a slot has no usable port, the host's next port
/// stands in. The fastest rails come first. All ranks compute the same.
class RdmaRails {
 public:
  /// `offers`: of all ranks, with kMostRails slots at most. `offers` and `places` must outlive this object.
  RdmaRails(std::span<const RdmaOffer> offers, std::span<const Place> places, std::vector<int> scouts);

  /// The scouts try each rail with the next and the previous scout. They also try whether the first rail leads to the
  /// other rails. The trials between different rails come first.
  [[nodiscard]] std::vector<RailTrial> trials_of(int scout) const;
  /// The rank must have ports.
  [[nodiscard]] const std::string& port_on(std::size_t rail, int rank) const;
  [[nodiscard]] std::size_t size() const noexcept { return rails_.size(); }
  [[nodiscard]] const std::vector<int>& scouts() const noexcept { return scouts_; }

  struct Choice {
    std::string port;     ///< empty for a rank without ports
    std::string warning;  ///< of a rail that has failed; the same on all ranks
  };
  /// `passed`: for each scout the trials that it has passed. The rails count that work for all pairs of scouts that
  /// have any, or else the rail that works for most pairs. The ranks of a host are spread over those rails if the rails
  /// lead to each other. Otherwise all ranks take the first of them.
  [[nodiscard]] Choice choose(int rank, const std::map<int, std::vector<RailTrial>>& passed) const;

 private:
  struct Rail {
    std::size_t slot;
    int gigabits;  // of the slowest port
  };
  struct Pair {
    int scout;
    int peer;
    Rails rails;  // that work both ways
  };

  [[nodiscard]] const RdmaOffer& offer(int rank) const { return offers_[static_cast<std::size_t>(rank)]; }
  [[nodiscard]] bool has_port_on(std::size_t rail, int rank) const;
  [[nodiscard]] std::vector<int> peers_of(int scout) const;
  [[nodiscard]] Rails all_rails() const noexcept { return static_cast<Rails>((std::uint64_t{1} << size()) - 1); }
  [[nodiscard]] Rails working_rails(std::span<const Pair> pairs) const;
  [[nodiscard]] std::size_t rail_of(int rank, Rails rails) const;
  [[nodiscard]] std::string warning(std::span<const Pair> pairs) const;

  std::span<const RdmaOffer> offers_;
  std::span<const Place> places_;
  std::vector<int> scouts_;
  std::vector<Rail> rails_;
  bool shares_hosts_ = false;  // Some host has several ranks.
};

/// What the user is told of two ports that do not reach each other.
std::string does_not_reach(const std::string& port, int rank, const std::string& peer_port, int peer);

}  // namespace gossamer
