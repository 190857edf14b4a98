#include <array>

#include "topology/gossip_graph.hpp"
#include "topology/shares.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

constexpr std::array kCompleteKeys = {
    Key{"chunks", "equal",
        "the sizes of the ranks' chunks. equal: all alike. measured: in proportion to the measured rates of the links"},
};

bool has_measured_chunks(const Options& options) {
  return options.choice("chunks", {"equal", "measured"}) == 1;
}

ProductGraph complete(const Options& options, const Layout& layout) {
  Dimension all{.size = layout.size, .direct = true};
  if (!has_measured_chunks(options)) return {.dimensions = {all}};
  all.shares = shares_by_rates(layout);
  return {.dimensions = {all}, .reason = shares_text(all.shares)};
}

}  // namespace

TopologyEntry complete_entry() noexcept {
  return {.name = "complete",
          .summary = "each rank exchanges with all other ranks, in two hops",
          .form = "complete",
          .keys = kCompleteKeys,
          .make = complete,
          .wants_links = has_measured_chunks};
}

}  // namespace gossamer
