#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/spec.hpp"
#include "topology/gossip_graph.hpp"

namespace gossamer {

/// Reads the factors of a shape such as `4x8x2`, the spec's only item. Throws `argument` when the shape is missing or
/// malformed, or when its factors do not multiply to `layout.size` and it may not be resized; `name` ("torus") and
/// `form` ("torus:AxB") are for the error message.
std::vector<std::size_t> parse_shape(const Options& options, const Layout& layout, std::string_view name,
                                     std::string_view form);

/// All ways to write `number` as a product of `parts` factors of at least 2, in every order; ascending by the first
/// factor.
std::vector<std::vector<std::size_t>> factorisations(std::size_t number, std::size_t parts);

/// The prime factors of `number`, ascending; none for 1.
std::vector<std::size_t> prime_factors(std::size_t number);

/// The same, descending.
std::vector<std::size_t> falling_prime_factors(std::size_t number);

/// "torus:4x8", or "ring" for a single factor.
std::string torus_spec(std::span<const std::size_t> factors);

/// The two factors of `number` that are nearest to each other, the smaller one first.
std::vector<std::size_t> nearest_to_square(std::size_t number);

}  // namespace gossamer
