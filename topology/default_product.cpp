#include "topology/default_product.hpp"

#include <algorithm>
#include <cmath>
#include <initializer_list>
#include <string>
#include <vector>

#include "base/sentence.hpp"
#include "topology/all_reduce_prediction.hpp"
#include "topology/shape.hpp"

namespace gossamer {
namespace {

// A layer's gradients have about the first size, and the buckets into which trainers put gradients the second.
constexpr double kLayerBytes = 1 << 20;
constexpr double kBucketBytes = 16 << 20;

std::vector<Dimension> rings_of_primes(std::initializer_list<std::size_t> numbers) {
  std::vector<Dimension> dimensions;
  for (const std::size_t number : numbers) {
    for (const std::size_t prime : falling_prime_factors(number)) dimensions.push_back({.size = prime});
  }
  return dimensions;
}

// Of all products of rings, the one of the prime factors has the fewest steps. The largest factor comes first, since
// the first ring decides into how many slabs a tensor is cut. Between single ranks that product is never predicted to
// be slower than one ring. With several ranks on a host it may be, above all if the hosts have different sizes.
std::vector<Dimension> default_dimensions(const Layout& layout) {
  const auto [least, most] = std::ranges::minmax(layout.ranks_per_host);
  if (most == 1) return rings_of_primes({layout.size});
  const auto seconds = [&](const std::vector<Dimension>& dimensions) {
    const AllReducePrediction prediction(dimensions, layout.order, layout.links);
    const std::vector<Stage> stages = stages_of(dimensions, layout.order, layout.links);
    return std::sqrt(prediction.seconds(stages, {kLayerBytes}) * prediction.seconds(stages, {kBucketBytes}));
  };
  const std::vector<Dimension> ring = {{.size = layout.size}};
  const std::vector<Dimension> torus =
      least == most ? rings_of_primes({most, layout.size / most}) : rings_of_primes({layout.size});
  return seconds(torus) < seconds(ring) ? torus : ring;
}

}  // namespace

ProductGraph default_product(const Layout& layout) {
  const std::size_t hosts = layout.ranks_per_host.size();
  std::string reason =
      sentence("no topology is named, so all-reduces between ", hosts,
               " hosts take a ring for each prime factor where that is predicted to be faster; gossip keeps the ring");
  if (const std::size_t prime = prime_factors(hosts).back(); prime > kMostHostsOfDefaultRing) {
    reason += sentence("; the prime factor ", prime, " needs ", 2 * (prime - 1),
                       " steps, so a number of hosts with smaller factors would be faster");
  }
  return {.dimensions = default_dimensions(layout), .reason = reason};
}

}  // namespace gossamer
