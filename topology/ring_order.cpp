#include "topology/ring_order.hpp"

#include <algorithm>

#include "base/error.hpp"
#include "base/quantity.hpp"

namespace gossamer {
namespace {

constexpr double kMessageBytes = 64 * 1024;  // about the size of a message in a step of a ring
constexpr double kWorthwhile = 0.9;  // a new order costs at most this share of the hosts' order: less gain may be noise

Costs costs_of(const Layout& layout) {
  Costs costs(layout.size);
  for (std::size_t a = 0; a < layout.size; ++a) {
    for (std::size_t b = a + 1; b < layout.size; ++b) {
      costs.set(a, b, layout.links.between(layout.order[a], layout.order[b]).seconds(kMessageBytes));
    }
  }
  return costs;
}

std::string milliseconds(double seconds) {
  return without_exponent(seconds * 1e3, 3) + " ms";
}

std::string ranks_text(const Tour& tour, const Layout& layout) {
  constexpr std::size_t kShown = 16;
  std::string text;
  for (std::size_t i = 0; i < std::min(tour.size(), kShown); ++i) text += sentence(' ', layout.order[tour[i]]);
  return tour.size() > kShown ? text + " ..." : text;
}

}  // namespace

RingOrder ring_order(const Layout& layout) {
  const Costs costs = costs_of(layout);
  Tour tour = spanning_tree_tour(costs);
  two_opt(tour, costs);
  Tour by_host = all_places(layout.size);
  const double best = cost_of(tour, costs);
  const double natural = cost_of(by_host, costs);
  if (best > kWorthwhile * natural) {
    return {{},
            "the order of the hosts, where 64 KiB go once round in " + milliseconds(natural) +
                "; the best order found takes " + milliseconds(best)};
  }
  return {tour, "the order" + ranks_text(tour, layout) + ", where 64 KiB go once round in " + milliseconds(best) +
                    "; the order of the hosts takes " + milliseconds(natural)};
}

}  // namespace gossamer
