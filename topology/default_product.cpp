#include "topology/default_product.hpp"

#include <algorithm>
#include <initializer_list>
#include <string>
#include <vector>

#include "base/sentence.hpp"
#include "topology/prediction.hpp"
#include "topology/shape.hpp"

namespace gossamer {
namespace {

constexpr double kBucketBytes = 16 << 20;  // Trainers put their gradients into buckets of about this size.

std::vector<Dimension> rings_of_primes(std::initializer_list<std::size_t> numbers) {
  std::vector<Dimension> dimensions;
  for (const std::size_t number : numbers) {
    for (const std::size_t prime : prime_factors(number)) dimensions.push_back({.size = prime});
  }
  return dimensions;
}

// Of all products of rings, the one of the prime factors has the fewest steps. If its first rings stay within the
// hosts, it also sends the fewest bytes between hosts. So the prediction favours it for any size and any links. Between
// hosts of different sizes its rings leave a host more often than one ring of all ranks does.
std::vector<Dimension> default_dimensions(const Layout& layout) {
  const auto [least, most] = std::ranges::minmax(layout.ranks_per_host);
  if (least == most) return rings_of_primes({most, layout.ranks_per_host.size()});
  const auto seconds = [&](const std::vector<Dimension>& dimensions) {
    return all_reduce_seconds(dimensions, layout.order, layout.links, kBucketBytes);
  };
  const std::vector<Dimension> ring = {{.size = layout.size}};
  const std::vector<Dimension> hypercube = rings_of_primes({layout.size});
  return seconds(hypercube) < seconds(ring) ? hypercube : ring;
}

}  // namespace

ProductGraph default_product(const Layout& layout) {
  const std::size_t hosts = layout.ranks_per_host.size();
  std::string reason = sentence("no topology is named, so all-reduces between ", hosts,
                                " hosts take the product that is predicted to be fastest, and gossip takes the ring");
  if (const std::size_t prime = prime_factors(hosts).back(); prime > kMostHostsOfDefaultRing) {
    reason += sentence("; the prime factor ", prime, " needs ", 2 * (prime - 1),
                       " steps, so a number of hosts with smaller factors would be faster");
  }
  return {.dimensions = default_dimensions(layout), .reason = reason};
}

}  // namespace gossamer
