#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <unordered_map>
#include <vector>

#include "topology/topology.hpp"

namespace gossamer {

/// Latency and bandwidth of messages between two ranks.
struct Link {
  double latency_seconds = 0;
  double bytes_per_second = 1;

  [[nodiscard]] double seconds(double bytes) const noexcept { return latency_seconds + bytes / bytes_per_second; }
};

/// Assumed for links that have not been measured.
inline constexpr Link kAssumedWithinHost{1e-6, 5e9};
inline constexpr Link kAssumedBetweenHosts{20e-6, 1.25e9};

/// The links between all ranks, the same in both directions. All pairs of ranks of the same two hosts have the same
/// link. Ranks of a host share the host's network connection, and hosts of a rack share the rack's.
class Links {
 public:
  /// The same link between all ranks, each on a host of its own; for any number of ranks.
  static Links uniform(const Link& link);
  /// kAssumedWithinHost and kAssumedBetweenHosts.
  static Links assumed(std::span<const Place> places);
  Links(std::span<const Place> places, const Link& same_host, const Link& other_host);
  /// Those between some of the ranks, of different hosts. The first of `ranks` gets number 0, and so on.
  [[nodiscard]] Links among(std::span<const int> ranks) const;
  /// The same links between hosts, while messages within a host take no time.
  [[nodiscard]] Links free_within_hosts() const;

  /// Sets the link between ranks a and b. If they are on two hosts, all other pairs of ranks of these hosts get it too.
  void set(int a, int b, const Link& link);
  /// Finds racks; to be called after the last set(). A link is slow for a host if its rate is at most half that of the
  /// host's fastest link. Hosts joined by links that are slow for neither end form a group. The group is a rack if it
  /// has a link to other hosts that is slow for both ends; whatever leaves a rack then shares one connection, and all
  /// links between two racks get the best latency and rate measured between them. Other hosts are racks of their own.
  void find_racks();
  /// The link between two different ranks.
  [[nodiscard]] const Link& between(int a, int b) const;
  /// The lowest rank on the same host.
  [[nodiscard]] int first_of_host(int rank) const noexcept {
    return first_of_host_.empty() ? rank : first_of_host_[static_cast<std::size_t>(rank)];
  }
  /// The lowest rank in the same rack. Before find_racks() every host is a rack of its own.
  [[nodiscard]] int first_of_rack(int rank) const noexcept {
    return first_of_rack_.empty() ? first_of_host(rank) : first_of_rack_[static_cast<std::size_t>(rank)];
  }
  /// True once a link has been set.
  [[nodiscard]] bool measured() const noexcept { return !set_.empty(); }
  /// "within hosts 0.9 to 1.2 us, 3.1 to 4 GB/s; between hosts 21 us, 0.12 GB/s": the links that set() and find_racks()
  /// have set, or the assumed ones if there are none. If there are racks, "; racks of 4, 2 hosts" follows.
  [[nodiscard]] std::string text() const;

 private:
  [[nodiscard]] std::uint64_t key(int a, int b) const noexcept;
  /// visit() calls visitor(a, b, link), with a < b, for every link that has been set; visit_hosts() for those between
  /// hosts only.
  template <typename Visitor>
  void visit(const Visitor& visitor) const;
  template <typename Visitor>
  void visit_hosts(const Visitor& visitor) const;
  void equalise_rack_links();

  std::vector<int> first_of_host_;  // by rank; empty: every rank is alone on its host
  std::vector<int> first_of_rack_;  // by rank; empty: not found yet
  Link same_host_;
  Link other_host_;
  std::unordered_map<std::uint64_t, Link> set_;
};

}  // namespace gossamer
