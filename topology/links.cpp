#include "topology/links.hpp"

#include <algorithm>
#include <limits>
#include <map>
#include <unordered_set>
#include <utility>

#include "base/error.hpp"
#include "base/quantity.hpp"

namespace gossamer {
namespace {

// "0.9 to 1.2 us", of values in seconds or bytes per second.
std::string range_text(double least, double most, double unit, const char* name) {
  const std::string low = without_exponent(least / unit, 3);
  const std::string high = without_exponent(most / unit, 3);
  return (low == high ? low : low + " to " + high) + name;
}

// The smallest and the largest latency and bandwidth of several links.
class Extent {
 public:
  void add(const Link& link) {
    if (std::exchange(any_, true)) {
      least_.latency_seconds = std::min(least_.latency_seconds, link.latency_seconds);
      least_.bytes_per_second = std::min(least_.bytes_per_second, link.bytes_per_second);
      most_.latency_seconds = std::max(most_.latency_seconds, link.latency_seconds);
      most_.bytes_per_second = std::max(most_.bytes_per_second, link.bytes_per_second);
    } else {
      least_ = most_ = link;
    }
  }
  [[nodiscard]] bool any() const noexcept { return any_; }
  [[nodiscard]] std::string text() const {
    return range_text(least_.latency_seconds, most_.latency_seconds, 1e-6, " us, ") +
           range_text(least_.bytes_per_second, most_.bytes_per_second, 1e9, " GB/s");
  }

 private:
  bool any_ = false;
  Link least_;
  Link most_;
};

}  // namespace

Links Links::uniform(const Link& link) {
  return {{}, link, link};
}

Links Links::assumed(std::span<const Place> places) {
  return {places, kAssumedWithinHost, kAssumedBetweenHosts};
}

Links::Links(std::span<const Place> places, const Link& same_host, const Link& other_host)
    : same_host_(same_host), other_host_(other_host) {
  std::unordered_map<std::uint64_t, int> first(places.size());
  first_of_host_.reserve(places.size());
  for (const Place& place : places) {
    const auto rank = static_cast<int>(first_of_host_.size());
    first_of_host_.push_back(first.try_emplace(place.host, rank).first->second);
  }
}

std::uint64_t Links::key(int a, int b) const noexcept {
  if (first_of_host(a) != first_of_host(b)) {
    a = first_of_host(a);
    b = first_of_host(b);
  }
  const auto [low, high] = std::minmax(a, b);
  return std::uint64_t{static_cast<std::uint32_t>(high)} << 32 | static_cast<std::uint32_t>(low);
}

void Links::set(int a, int b, const Link& link) {
  set_.insert_or_assign(key(a, b), link);
}

template <typename Visitor>
void Links::visit(const Visitor& visitor) const {
  for (const auto& [pair, link] : set_) {
    visitor(static_cast<int>(pair & 0xFFFFFFFFU), static_cast<int>(pair >> 32), link);
  }
}

template <typename Visitor>
void Links::visit_hosts(const Visitor& visitor) const {
  visit([&](int low, int high, const Link& link) {
    if (first_of_host(low) != first_of_host(high)) visitor(low, high, link);
  });
}

// Pairs of hosts whose link was never set are not visited, so that this takes no n² time.
Links Links::among(std::span<const int> ranks) const {
  std::vector<Place> places;
  std::unordered_map<int, std::vector<int>> numbers;  // by host
  for (std::size_t i = 0; i < ranks.size(); ++i) {
    places.push_back({.host = i});
    numbers[first_of_host(ranks[i])].push_back(static_cast<int>(i));
  }
  Links some(places, same_host_, other_host_);
  const auto copy = [&](int a, int b) {
    some.set(a, b, between(ranks[static_cast<std::size_t>(a)], ranks[static_cast<std::size_t>(b)]));
  };
  const auto copy_all = [&](const std::vector<int>& these, const std::vector<int>& those) {
    for (const int a : these) {
      for (const int b : those) {
        if (a != b) copy(a, b);
      }
    }
  };
  for (const auto& [host, here] : numbers) copy_all(here, here);
  visit_hosts([&](int a, int b, const Link& /*link*/) { copy_all(numbers[a], numbers[b]); });
  some.find_racks();
  return some;
}

Links Links::free_within_hosts() const {
  Links links = *this;
  links.same_host_ = {0, std::numeric_limits<double>::infinity()};
  visit([&](int a, int b, const Link& /*link*/) {
    if (first_of_host(a) == first_of_host(b)) links.set_.erase(key(a, b));
  });
  return links;
}

// The order in which the hash table is visited does not matter: all that is kept are maxima and minima.
void Links::find_racks() {
  constexpr double kSlow = 0.5;
  if (first_of_host_.empty()) return;       // all links are alike
  std::unordered_map<int, double> fastest;  // of each host
  visit_hosts([&](int a, int b, const Link& link) {
    for (const int host : {a, b}) fastest[host] = std::max(fastest[host], link.bytes_per_second);
  });
  const auto slow_for = [&](int host, const Link& link) { return link.bytes_per_second <= kSlow * fastest.at(host); };

  // Hosts with a link that is slow for neither end form a group. Its label is the lowest of its ranks; `joined` leads
  // from every host towards the label.
  std::vector<int> joined = first_of_host_;
  const auto label = [&](int host) {
    while (joined[static_cast<std::size_t>(host)] != host) host = joined[static_cast<std::size_t>(host)];
    return host;
  };
  visit_hosts([&](int a, int b, const Link& link) {
    if (slow_for(a, link) || slow_for(b, link)) return;
    const auto [kept, gone] = std::minmax({label(a), label(b)});
    joined[static_cast<std::size_t>(gone)] = kept;
  });
  // A link that is slow for both its ends is slow because of the network between them, not because of one host.
  std::unordered_set<int> apart;
  visit_hosts([&](int a, int b, const Link& link) {
    if (label(a) != label(b) && slow_for(a, link) && slow_for(b, link)) apart.insert({label(a), label(b)});
  });
  first_of_rack_.clear();
  for (const int host : first_of_host_) first_of_rack_.push_back(apart.contains(label(host)) ? label(host) : host);
  if (!apart.empty()) equalise_rack_links();
}

// Pairs of hosts that were measured at the same time shared the connection between their racks. The fastest pair shows
// its rate best.
void Links::equalise_rack_links() {
  std::map<std::pair<int, int>, Link> best;  // by pair of racks
  const auto racks_of = [&](int a, int b) { return std::minmax({first_of_rack(a), first_of_rack(b)}); };
  visit_hosts([&](int a, int b, const Link& link) {
    if (first_of_rack(a) == first_of_rack(b)) return;
    Link& shared = best.try_emplace(racks_of(a, b), link).first->second;
    shared.latency_seconds = std::min(shared.latency_seconds, link.latency_seconds);
    shared.bytes_per_second = std::max(shared.bytes_per_second, link.bytes_per_second);
  });
  std::vector<int> hosts;
  for (int rank = 0; rank < static_cast<int>(first_of_host_.size()); ++rank) {
    if (first_of_host(rank) == rank) hosts.push_back(rank);
  }
  for (const int a : hosts) {
    for (const int b : hosts) {
      if (b <= a || first_of_rack(a) == first_of_rack(b)) continue;
      if (const auto shared = best.find(racks_of(a, b)); shared != best.end()) set(a, b, shared->second);
    }
  }
}

const Link& Links::between(int a, int b) const {
  if (!set_.empty()) {
    const auto found = set_.find(key(a, b));
    if (found != set_.end()) return found->second;
  }
  return first_of_host(a) == first_of_host(b) ? same_host_ : other_host_;
}

std::string Links::text() const {
  Extent within;
  Extent across;
  visit([&](int low, int high, const Link& link) {
    (first_of_host(low) == first_of_host(high) ? within : across).add(link);
  });
  if (!within.any() && !across.any()) {
    within.add(same_host_);
    across.add(other_host_);
  }
  std::string text;
  if (within.any()) text += "within hosts " + within.text();
  if (across.any()) text += (text.empty() ? "" : "; ") + ("between hosts " + across.text());
  std::map<int, int> hosts_of;
  for (std::size_t rank = 0; rank < first_of_rack_.size(); ++rank) {
    if (first_of_host_[rank] == static_cast<int>(rank)) ++hosts_of[first_of_rack_[rank]];
  }
  constexpr std::size_t kShown = 16;
  std::vector<int> racks;
  for (const auto& [first, hosts] : hosts_of) {
    if (hosts > 1) racks.push_back(hosts);
  }
  if (racks.empty()) return text;
  text += "; racks of " + join(std::span(racks).first(std::min(racks.size(), kShown)));
  return text + (racks.size() > kShown ? ", ... hosts" : " hosts");
}

}  // namespace gossamer
