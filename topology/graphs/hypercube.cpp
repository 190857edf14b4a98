#include <array>

#include "topology/shape.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

constexpr std::array kHypercubeKeys = {
    Key{"chords", "off", "whether gossip also goes to the ranks 3, 9, 27, ... places away in each ring: on or off"},
};
constexpr std::size_t kMinRingWithChords = 7;

// The primes ascend, because the first dimensions send the most bytes and should stay within a host: the number of
// ranks on a host is most often a power of two.
ProductGraph hypercube(const Options& options, const Layout& layout) {
  const bool wants_chords = options.choice("chords", {"off", "on"}) == 1;
  ProductGraph product;
  for (const std::size_t prime : prime_factors(layout.size))
    product.dimensions.push_back({.size = prime, .has_chords = wants_chords && prime >= kMinRingWithChords});
  return product;
}

}  // namespace

TopologyEntry hypercube_entry() noexcept {
  return {.name = "hypercube",
          .summary = "a ring for each prime factor of the number of ranks, which takes few hops",
          .form = "hypercube[:chords=on]",
          .keys = kHypercubeKeys,
          .make = hypercube};
}

}  // namespace gossamer
