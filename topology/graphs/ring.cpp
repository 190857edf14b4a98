#include <array>
#include <utility>

#include "base/error.hpp"
#include "topology/gossip_graph.hpp"
#include "topology/ring_order.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

constexpr std::array kRingKeys = {
    Key{"order", "hosts",
        "the order of the ranks. hosts: by host, NUMA node and rank. measured: the ring avoids links that a "
        "measurement finds slow, for at most 2048 ranks"},
};

ProductGraph by_measured_links(const Layout& layout) {
  if (layout.size > kMostOrdered) {
    fail(Status::argument, "topology ", layout.spec, " is for up to ", kMostOrdered, " ranks, but there are ",
         layout.size);
  }
  RingOrder order = ring_order(layout);
  return {.dimensions = {{.size = layout.size}}, .order = std::move(order.tour), .reason = std::move(order.reason)};
}

bool is_measured(const Options& options) {
  return options.choice("order", {"hosts", "measured"}) == 1;
}

ProductGraph ring(const Options& options, const Layout& layout) {
  if (is_measured(options)) return by_measured_links(layout);
  return {.dimensions = {{.size = layout.size}}};
}

}  // namespace

TopologyEntry ring_entry() noexcept {
  return {.name = "ring",
          .summary = "one ring of all ranks. A ring needs two neighbours and the least memory, but the most hops",
          .form = "ring[:order=measured]",
          .keys = kRingKeys,
          .make = ring,
          .wants_links = is_measured};
}

}  // namespace gossamer
