#include "topology/shape.hpp"
#include "topology/topology.hpp"

namespace gossamer {
namespace {

// The primes ascend, because the first dimensions send the most bytes and should stay within a host: the number of
// ranks on a host is most often a power of two.
ProductGraph hypercube(const Options& /*options*/, const Layout& layout) {
  ProductGraph product;
  for (const std::size_t prime : prime_factors(layout.size)) product.dimensions.push_back({.size = prime});
  return product;
}

}  // namespace

TopologyEntry hypercube_entry() noexcept {
  return {.name = "hypercube",
          .summary = "a ring for each prime factor of the number of ranks, which takes few hops",
          .form = "hypercube",
          .make = hypercube};
}

}  // namespace gossamer
