#include "lib/outer/common_model.hpp"

#include <doctest/doctest.h>

#include "lib/plan/convert.hpp"

namespace gossamer::test::common_model_test {
namespace {

constexpr std::size_t kElements = 2503;  // The last of several blocks is short.

/// Returns small whole numbers, which every type holds exactly.
std::vector<std::byte> multiples(DType type, float factor, std::size_t first) {
  std::vector<float> floats;
  for (std::size_t i = first; i < kElements; ++i) floats.push_back(factor * static_cast<float>(i % 31));
  std::vector<std::byte> values(floats.size() * size_of(type));
  convert_values(DType::float32, std::as_bytes(std::span(floats)), type, values);
  return values;
}

TEST_CASE("the move of a fragment is its distance from the common model, in the tensor's type and in full precision") {
  constexpr std::size_t kFirst = 7;
  for (const DType type : {DType::float16, DType::bfloat16, DType::float32, DType::float64}) {
    CommonModel common({type, {kElements}}, std::nullopt);
    std::vector<std::byte> start = multiples(type, 1, 0);
    common.set({type, start});
    const DType full = common.precision();
    for (const auto& [of_model, of_moves] : {std::pair(type, type), std::pair(type, full), std::pair(full, full)}) {
      std::vector<std::byte> moves = multiples(of_moves, 0, kFirst);
      common.find_moves(of_model, multiples(of_model, 3, kFirst), {of_moves, moves, kFirst});
      CHECK(moves == multiples(of_moves, 2, kFirst));
    }
  }
}

}  // namespace
}  // namespace gossamer::test::common_model_test
