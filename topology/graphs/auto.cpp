#include <algorithm>
#include <array>

#include "base/error.hpp"
#include "base/number.hpp"
#include "base/quantity.hpp"
#include "topology/all_reduce_prediction.hpp"
#include "topology/gossip_graph.hpp"
#include "topology/ring_order.hpp"
#include "topology/shape.hpp"
#include "topology/shares.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

constexpr std::array kAutoKeys = {
    Key{"bytes", "1048576", "the all-reduce size to optimise for, in bytes after compression. An integer from 1"},
};

constexpr std::size_t kMostComplete = 64;    // most ranks for which `complete` is a candidate
constexpr std::size_t kMostToured = 256;     // most ranks for which ring_order() takes hardly any time
constexpr double kAlike = 1.1;               // predictions that differ by a smaller factor count as equal
constexpr std::size_t kShownCandidates = 6;  // candidates that the reason lists beside the chosen one

/// A topology that the user could have written instead of auto.
struct Candidate {
  std::string spec;
  std::vector<Dimension> dimensions;
  RingOrder order{};
  std::vector<Stage> stages{};
  double seconds = 0;
};

std::vector<Dimension> rings(std::span<const std::size_t> sizes) {
  std::vector<Dimension> dimensions;
  for (const std::size_t size : sizes) dimensions.push_back({.size = size});
  return dimensions;
}

bool same_rings(const Candidate& a, const Candidate& b) {
  return std::equal(a.dimensions.begin(), a.dimensions.end(), b.dimensions.begin(), b.dimensions.end(),
                    [](const Dimension& x, const Dimension& y) { return x.size == y.size && x.direct == y.direct; });
}

// In the order of preference: topologies with fewer neighbours first. Of tori only those with two or three factors;
// with more there are the prime factors, in both orders.
std::vector<Candidate> candidates(const Layout& layout) {
  std::vector<Candidate> list;
  const auto add = [&list](Candidate candidate) {
    const auto same = [&](const Candidate& each) { return same_rings(each, candidate); };
    if (std::none_of(list.begin(), list.end(), same)) list.push_back(std::move(candidate));
  };
  add({"ring", rings({{layout.size}})});
  if (layout.links.measured() && layout.size <= kMostToured) {
    RingOrder order = ring_order(layout);
    if (!order.tour.empty()) list.push_back({"ring:order=measured", rings({{layout.size}}), std::move(order)});
  }
  const std::size_t local = layout.ranks_per_host.front();
  const auto alike = [local](std::size_t count) { return count == local; };
  if (std::all_of(layout.ranks_per_host.begin(), layout.ranks_per_host.end(), alike) && local > 1 &&
      local < layout.size) {
    add({"hierarchical", rings({{local, layout.size / local}})});
  }
  for (const std::size_t parts : {2, 3}) {
    for (const std::vector<std::size_t>& factors : factorisations(layout.size, parts)) {
      add({torus_spec(factors), rings(factors)});
    }
  }
  add({"hypercube", rings(prime_factors(layout.size))});
  const std::vector<std::size_t> falling = falling_prime_factors(layout.size);
  if (falling.size() > 1) add({torus_spec(falling), rings(falling)});
  if (layout.size > kMostComplete) return list;
  add({"complete", {{.size = layout.size, .direct = true}}});
  if (std::vector<double> shares = shares_by_rates(layout); layout.links.measured() && !shares.empty()) {
    list.push_back({"complete:chunks=measured", {{.size = layout.size, .direct = true, .shares = std::move(shares)}}});
  }
  return list;
}

std::vector<Stage> stages_in_order(const Candidate& candidate, const Layout& layout) {
  std::vector<int> order(layout.order.begin(), layout.order.end());
  for (std::size_t i = 0; i < candidate.order.tour.size(); ++i) order[i] = layout.order[candidate.order.tour[i]];
  return stages_of(candidate.dimensions, order, layout.links);
}

std::string name_and_time(const Candidate& candidate) {
  return sentence(candidate.spec, ' ', without_exponent(candidate.seconds * 1e3, 3), " ms");
}

std::string explain(const std::vector<Candidate>& list, const Candidate& chosen, const Layout& layout,
                    const std::string& bytes) {
  std::vector<Candidate> others;
  for (const Candidate& each : list) {
    if (&each != &chosen) others.push_back(each);
  }
  std::stable_sort(others.begin(), others.end(),
                   [](const Candidate& a, const Candidate& b) { return a.seconds < b.seconds; });
  std::string text =
      sentence(name_and_time(chosen), " predicted for an all-reduce of ", bytes, " bytes, by latency and rate of ",
               layout.links.measured() ? "the measured" : "supposed", " links");
  for (std::size_t i = 0; i < std::min(others.size(), kShownCandidates); ++i) {
    text += (i == 0 ? "; others: " : ", ") + name_and_time(others[i]);
  }
  for (const Dimension& dimension : chosen.dimensions) {
    if (!dimension.shares.empty()) text += sentence("; ", shares_text(dimension.shares));
  }
  return chosen.order.tour.empty() ? text : text + "; " + chosen.order.reason;
}

// Compressed payloads take no shortcuts between near hosts. So the choice goes by the time along each candidate.
ProductGraph automatic(const Options& options, const Layout& layout) {
  const auto bytes = static_cast<double>(options.integer("bytes", 1, INT64_MAX));
  std::vector<Candidate> list = candidates(layout);
  // The time of the header hardly depends on the candidate.
  const AllReducePrediction prediction(list.front().dimensions, layout.order, layout.links);
  double least = 0;
  for (Candidate& each : list) {
    each.stages = stages_in_order(each, layout);
    each.seconds = prediction.seconds_without_shortcut(each.stages, {bytes});
    least = &each == &list.front() ? each.seconds : std::min(least, each.seconds);
  }
  const Candidate& chosen = *std::find_if(list.begin(), list.end(),
                                          [least](const Candidate& each) { return each.seconds <= kAlike * least; });
  std::string reason = explain(list, chosen, layout, fixed(bytes, 0));
  if (const double seconds = prediction.seconds(chosen.stages, {bytes}); seconds != chosen.seconds) {
    reason += sentence("; as a small call without compression ", without_exponent(seconds * 1e3, 3), " ms");
  }
  return {.dimensions = chosen.dimensions, .order = chosen.order.tour, .reason = reason};
}

bool always(const Options& /*options*/) {
  return true;
}

}  // namespace

TopologyEntry automatic_entry() noexcept {
  return {
      .name = "auto",
      .summary = "the topology with the least predicted time for an all-reduce. The links are measured at the start",
      .form = "auto[:bytes=N]",
      .keys = kAutoKeys,
      .make = automatic,
      .wants_links = always};
}

}  // namespace gossamer
