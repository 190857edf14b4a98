#include <doctest/doctest.h>

#include "topology/topology.hpp"

namespace gossamer::shape_test {
namespace {

using Sizes = std::vector<std::size_t>;

/// The sizes above 1 of the dimensions, for so many ranks on each host.
Sizes resized(const char* spec, const Sizes& ranks_per_host) {
  std::vector<Place> places;
  for (std::size_t host = 0; host < ranks_per_host.size(); ++host) {
    Place place;
    place.host = host;
    places.insert(places.end(), ranks_per_host[host], place);
  }
  const Topology topology = Topology::from_spec(spec, places, {.may_resize = true});
  Sizes sizes;
  for (const Dimension& dimension : topology.dimensions()) {
    if (dimension.size > 1) sizes.push_back(dimension.size);
  }
  return sizes;
}

TEST_CASE("a shape that may be resized becomes the nearest shape for the number of ranks") {
  CHECK(resized("torus:4x8", {32}) == Sizes{4, 8});
  CHECK(resized("torus:4x8", {30}) == Sizes{5, 6});  // 3x10 is as near.
  CHECK(resized("torus:4x8", {28}) == Sizes{4, 7});
  CHECK(resized("torus:4x8", {31}) == Sizes{31});
  CHECK(resized("torus:2x2x2", {27}) == Sizes{3, 3, 3});
  CHECK(resized("torus:4x8", {1}).empty());
  CHECK(resized("hierarchical:local=4", {9}) == Sizes{3, 3});
  CHECK(resized("hierarchical", {4, 4, 2}) == Sizes{2, 5});
}

}  // namespace
}  // namespace gossamer::shape_test
