#include <doctest/doctest.h>

#include "base/error.hpp"
#include "compress/codec.hpp"
#include "compress/kernels/int4_kernels.hpp"
#include "tests/compress/kernels/reference.hpp"
#include "tests/support/every_target.hpp"
#include "tests/support/library_cases.hpp"

namespace gossamer::test::int4_test {

TEST_CASE("int4 has the bytes that its page says") {
  std::vector<float> values(34);
  values[0] = 14;     // code 7, and the scale is 2
  values[1] = -2.2F;  // −1
  values[32] = -14;   // −7
  values[33] = 5;     // 2.5 is rounded to the even 2
  std::array<std::byte, 4> scale{};
  std::vector<std::byte> codes(int4_bytes(values.size()));
  kernels::quantise_int4(values, {64, scale, codes});
  std::vector<std::byte> expected(32);
  expected[0] = std::byte{0x97};
  expected[1] = std::byte{0x2F};
  CHECK(std::bit_cast<float>(scale) == 2);
  CHECK(same_bits(codes, expected));
}

TEST_CASE("int4's kernels have the bits of the scalar loops, with every instruction set") {
  on_every_target([] {
    for (const std::size_t count : {0, 1, 31, 32, 33, 63, 64, 65, 128, 1009}) {
      for (const float magnitude : {1.0F, 1e-44F, 1e-39F, 5e37F}) {
        INFO(count << " values of " << magnitude);
        std::vector<float> values = normal_values(4, 0, 0, count);
        for (float& value : values) value *= magnitude;
        std::vector<std::byte> scales((count + 127) / 128 * sizeof(float));
        std::vector<std::byte> codes(int4_bytes(count));
        auto scalar_scales = scales;
        auto scalar_codes = codes;
        kernels::quantise_int4(values, {128, scales, codes});
        kernels::reference::quantise_int4(values, {128, scalar_scales, scalar_codes});
        CHECK(same_bits(scales, scalar_scales));
        CHECK(same_bits(codes, scalar_codes));
        auto scalar_values = values;
        kernels::add_int4(scales, codes, 128, -1, values);
        kernels::reference::add_int4(scales, codes, 128, -1, scalar_values);
        CHECK(same_bits(values, scalar_values));
      }
    }
  });
}

TEST_CASE("int4 refuses blocks that are no multiples of 64") {
  CHECK_THROWS_WITH_AS(make_codec("int4:block=100", {DType::float32, {1000}}), doctest::Contains("a multiple of 64"),
                       Error);
}

}  // namespace gossamer::test::int4_test
