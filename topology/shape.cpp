#include "topology/shape.hpp"

#include <algorithm>
#include <climits>
#include <cmath>

#include "base/error.hpp"
#include "base/number.hpp"

namespace gossamer {
namespace {

// The numbers of "4x8x2", each from 1 to INT_MAX; none when the text is anything else.
std::vector<std::size_t> factors_of(std::string_view text) {
  std::vector<std::size_t> factors;
  while (true) {
    const std::string_view number = text.substr(0, text.find('x'));
    const auto factor = parse_number<int>(number);
    if (!factor || *factor < 1) return {};
    factors.push_back(static_cast<std::size_t>(*factor));
    if (number.size() == text.size()) return factors;
    text.remove_prefix(number.size() + 1);
  }
}

struct FittedShape {
  std::vector<std::size_t> factors;
  double distance = 0;  // the sum of the squares of the logarithms of the factors' ratios
};

/// Of all shapes with as many factors and `size` places, the nearest to `wanted`.
FittedShape nearest_shape(std::span<const std::size_t> wanted, std::size_t size) {
  if (wanted.empty()) return {{}, size == 1 ? 0 : HUGE_VAL};
  FittedShape best{{}, HUGE_VAL};
  for (std::size_t first = size; first >= 1; --first) {
    if (size % first != 0) continue;
    FittedShape shape = nearest_shape(wanted.subspan(1), size / first);
    shape.distance += std::pow(std::log(static_cast<double>(first) / static_cast<double>(wanted.front())), 2);
    shape.factors.insert(shape.factors.begin(), first);
    if (shape.distance < best.distance - 1e-9) best = std::move(shape);  // Rounding must not decide a tie.
  }
  return best;
}

}  // namespace

std::vector<std::size_t> parse_shape(const Options& options, const Layout& layout, std::string_view name,
                                     std::string_view form) {
  std::vector<std::size_t> factors =
      options.items().size() == 1 ? factors_of(options.items().front()) : std::vector<std::size_t>();
  if (factors.size() < 2) {
    fail(Status::argument, "'", layout.spec, "' is not a ", name, "; write ", form,
         " with whole numbers from 1, such as ", name, ":4x8");
  }
  std::size_t places = 1;
  for (const std::size_t factor : factors) {
    if (places > INT_MAX / factor) {
      fail(Status::argument, layout.spec, " has more than ", INT_MAX, " places but there are ", layout.size, " ranks");
    }
    places *= factor;
  }
  if (places != layout.size && layout.may_resize) {
    std::erase(factors, 1);  // The search takes long over many factors.
    factors.resize(std::clamp<std::size_t>(factors.size(), 2, 8), 1);
    return nearest_shape(factors, layout.size).factors;
  }
  if (places != layout.size) {
    fail(Status::argument, layout.spec, " has ", places, " places but there are ", layout.size, " ranks");
  }
  return factors;
}

std::vector<std::vector<std::size_t>> factorisations(std::size_t number, std::size_t parts) {
  if (number < 2) return {};
  if (parts == 1) return {{number}};
  std::vector<std::vector<std::size_t>> found;
  for (std::size_t first = 2; first <= number / 2; ++first) {
    if (number % first != 0) continue;
    for (std::vector<std::size_t>& shape : factorisations(number / first, parts - 1)) {
      shape.insert(shape.begin(), first);
      found.push_back(std::move(shape));
    }
  }
  return found;
}

std::vector<std::size_t> prime_factors(std::size_t number) {
  std::vector<std::size_t> factors;
  for (std::size_t prime = 2; prime * prime <= number; ++prime) {
    for (; number % prime == 0; number /= prime) factors.push_back(prime);
  }
  if (number > 1) factors.push_back(number);
  return factors;
}

std::vector<std::size_t> falling_prime_factors(std::size_t number) {
  const std::vector<std::size_t> rising = prime_factors(number);
  return {rising.rbegin(), rising.rend()};
}

std::string torus_spec(std::span<const std::size_t> factors) {
  return factors.size() < 2 ? "ring" : "torus:" + join(factors, "x");
}

std::vector<std::size_t> nearest_to_square(std::size_t number) {
  std::size_t smaller = 1;
  for (std::size_t divisor = 1; divisor * divisor <= number; ++divisor) {
    if (number % divisor == 0) smaller = divisor;
  }
  return {smaller, number / smaller};
}

}  // namespace gossamer
