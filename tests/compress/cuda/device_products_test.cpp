// The kernels of low-rank codecs: products against sums that are exact, and what is placed against the codecs' own
// arithmetic on the processor.
#include "compress/low_rank/matrix_kernels.hpp"
#include "tests/compress/cuda/device.hpp"

namespace gossamer::kernel_test::device_products_test {
namespace {

/// Whole numbers from −3 to 3, of which no sum here is rounded.
std::vector<float> whole_numbers(std::size_t count, std::uint32_t seed) {
  std::mt19937 random(seed);
  std::vector<float> values(count);
  for (float& value : values) value = static_cast<float>(static_cast<int>(random() % 7) - 3);
  return values;
}

void check_product(std::size_t rows, std::size_t cols, std::size_t vectors, bool transposed) {
  INFO(rows, " x ", cols, ", ", vectors, " vectors", transposed ? ", transposed" : "", ", seeds 1 and 2");
  const std::size_t length = transposed ? rows : cols;
  const std::size_t outputs = transposed ? cols : rows;
  const std::vector<float> values = whole_numbers(rows * cols, 1);
  const std::vector<float> thin = whole_numbers(length * vectors, 2);
  Array<float> matrix(values);
  Array<float> factor(thin);
  Array<float> result(std::vector<float>(outputs * vectors, 99));
  Array<float> scratch(std::vector<float>(cuda::product_scratch_floats(rows, cols), 99));
  const cuda::Product work = {matrix.data(), rows,       cols,          factor.data(),
                              vectors,       transposed, result.data(), scratch.data()};
  REQUIRE(device().kernels->multiply(device().stream, work) == 0);

  std::vector<float> expected(outputs * vectors);
  for (std::size_t i = 0; i < rows; ++i) {
    for (std::size_t j = 0; j < cols; ++j) {
      const std::size_t output = transposed ? j : i;
      const std::size_t term = transposed ? i : j;
      for (std::size_t k = 0; k < vectors; ++k) {
        expected[output * vectors + k] += values[i * cols + j] * thin[k * length + term];
      }
    }
  }
  check_same_bits<float>("products", result.values(), expected);
  static_cast<void>(scratch.values());  // looks at the margins
}

void check_place(std::size_t rows, std::size_t cols, std::size_t vectors, bool with_residual) {
  constexpr float kScale = 0.3F;
  INFO(rows, " x ", cols, ", ", vectors, " vectors", with_residual ? ", residual" : "", ", seeds 1 to 5");
  const std::vector<float> values = normals(rows * cols, 1, 1);
  const std::vector<float> left = normals(rows * vectors, 1, 2);
  const std::vector<float> right = normals(cols * vectors, 1, 3);
  const std::vector<float> own_left = normals(rows * vectors, 1, 4);
  const std::vector<float> own_right = normals(cols * vectors, 1, 5);
  Array<float> data(values);
  Array<float> rest(std::vector<float>(values.size(), 99));
  Array<float> factors[] = {Array<float>(left), Array<float>(right), Array<float>(own_left), Array<float>(own_right)};
  cuda::PlaceProduct work;
  work.values = {data.data(), with_residual ? rest.data() : nullptr, values.size()};
  work.cols = cols;
  work.vectors = vectors;
  work.sum = {factors[0].data(), factors[1].data()};
  work.own = {factors[2].data(), factors[3].data()};
  work.scale = kScale;
  REQUIRE(device().kernels->place_product(device().stream, work) == 0);

  std::vector<float> expected(values.size());
  skinny::reconstruct({left.data(), vectors, rows}, {right.data(), vectors, cols}, {expected.data(), rows, cols, cols});
  for (float& value : expected) value *= kScale;
  check_same_bits<float>("the result", data.values(), expected);
  if (!with_residual) return;
  expected = values;
  skinny::subtract({own_left.data(), vectors, rows}, {own_right.data(), vectors, cols},
                   {expected.data(), rows, cols, cols});
  check_same_bits<float>("the residual", rest.values(), expected);
}

struct Sides {
  std::size_t rows;
  std::size_t cols;
};
constexpr Sides kMatrices[] = {{1, 1}, {1, 5000}, {7, 3}, {65, 31}, {130, 257}, {900, 2}};

}  // namespace

TEST_CASE("device kernels: products of a matrix with a few vectors are the exact sums") {
  for (const auto& [rows, cols] : kMatrices) {
    check_product(rows, cols, 5, false);
    check_product(rows, cols, 5, true);
  }
  check_product(65, 31, 1, false);
  check_product(40000, 1, 4, true);  // as many slices as there may be
}

TEST_CASE("device kernels: a product of factors is placed with the bits of the processor") {
  for (const auto& [rows, cols] : kMatrices) {
    check_place(rows, cols, 4, true);
    check_place(rows, cols, 5, false);
  }
}

}  // namespace gossamer::kernel_test::device_products_test
