#include "topology/shape.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

GossipGraph grid(const Options& options, const Layout& layout) {
  GossipGraph graph{.size = layout.size, .rounds = {{}}};
  std::size_t stride = 1;
  for (const std::size_t factor : options.items().empty()
                                      ? nearest_to_square(layout.size)
                                      : parse_shape(options, layout, "grid", "grid:AxB or grid:AxBxC")) {
    for (std::size_t i = 0; i < layout.size; ++i) {
      if (i / stride % factor + 1 < factor) link(graph.rounds[0], i, i + stride);
    }
    stride *= factor;
  }
  return graph;
}

}  // namespace

TopologyEntry grid_entry() noexcept {
  return {.name = "grid",
          .summary = "gossip: a torus that is cut open. The default shape is the nearest to a square",
          .form = "grid[:AxB[xC...]]",
          .takes_items = true,
          .make = grid};
}

}  // namespace gossamer
