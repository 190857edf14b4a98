// The kernels by which ranks of a host sum in shared memory, beside sums in double.
#include <doctest/doctest.h>

#include <cmath>
#include <limits>
#include <numeric>
#include <random>
#include <vector>

#include "compress/kernels/inner_product.hpp"
#include "compress/kernels/kernels.hpp"
#include "tests/support/every_target.hpp"

namespace gossamer::test::sums_test {
namespace {

template <typename T>
std::vector<std::vector<T>> normal_summands(std::size_t summands, std::size_t count) {
  std::mt19937_64 random(count * 100 + summands);
  std::normal_distribution<double> normal;
  std::vector<std::vector<T>> all(summands, std::vector<T>(count));
  for (std::vector<T>& each : all) {
    for (T& value : each) value = static_cast<T>(normal(random));
  }
  return all;
}

template <typename T>
void check_sums(DType type) {
  for (const std::size_t summands : {1U, 2U, 3U, 8U}) {
    for (const std::size_t count : {0U, 1U, 7U, 64U, 1009U}) {
      const std::vector<std::vector<T>> in = normal_summands<T>(summands, count);
      std::vector<const std::byte*> from;
      for (const std::vector<T>& each : in) from.push_back(reinterpret_cast<const std::byte*>(each.data()));
      std::vector<T> out(count);
      std::vector<T> also(count);
      const MutableBytes bytes = std::as_writable_bytes(std::span(out));
      CHECK(kernels::sum(type, from, 0.3, bytes, reinterpret_cast<std::byte*>(also.data())));
      CHECK(out == also);
      double worst = 0;  // in units of the last place of the sum of the magnitudes
      for (std::size_t i = 0; i < count; ++i) {
        double exact = 0;
        double magnitude = 0;
        for (const std::vector<T>& each : in) {
          exact += static_cast<double>(static_cast<T>(0.3)) * static_cast<double>(each[i]);
          magnitude += std::abs(static_cast<double>(each[i]));
        }
        worst = std::max(worst, std::abs(static_cast<double>(out[i]) - exact) / magnitude);
      }
      CHECK(worst <= std::numeric_limits<T>::epsilon() * static_cast<double>(summands));
    }
  }
}

/// Every second element is equal in all arrays. In the other elements a single array differs.
template <typename T>
void check_means_of_equal_values(DType type) {
  constexpr std::size_t kCount = 1009;
  for (const std::size_t summands : {3U, 5U, 6U, 7U, 12U}) {
    const std::vector<T> values = normal_summands<T>(1, kCount).front();
    std::vector<std::vector<T>> in(summands, values);
    for (std::size_t i = 1; i < kCount; i += 2) in[i / 2 % summands][i] += static_cast<T>(summands);
    std::vector<const std::byte*> from;
    for (const std::vector<T>& each : in) from.push_back(reinterpret_cast<const std::byte*>(each.data()));
    std::vector<T> out(kCount);
    CHECK(kernels::sum(type, from, 1 / static_cast<double>(summands), std::as_writable_bytes(std::span(out)), nullptr));
    std::size_t wrong = 0;
    for (std::size_t i = 0; i < kCount; ++i) {
      const bool is_right = i % 2 == 0 ? out[i] == values[i] : std::abs(out[i] - values[i] - 1) < static_cast<T>(1e-4);
      if (!is_right) ++wrong;
    }
    CHECK_MESSAGE(wrong == 0, summands, " summands");
  }
}

}  // namespace

TEST_CASE("kernels: the mean of equal values is that value") {
  on_every_target([] {
    check_means_of_equal_values<float>(DType::float32);
    check_means_of_equal_values<double>(DType::float64);
  });
}

TEST_CASE("kernels: sums of several arrays") {
  on_every_target([] {
    check_sums<float>(DType::float32);
    check_sums<double>(DType::float64);
  });
}

TEST_CASE("kernels: sums have the same bits on every processor") {
  std::vector<std::vector<float>> in = normal_summands<float>(5, 1009);
  for (std::vector<float>& each : in) each[3] = each[1005] = -0.0F;
  std::vector<const std::byte*> from;
  for (const std::vector<float>& each : in) from.push_back(reinterpret_cast<const std::byte*>(each.data()));
  std::vector<std::vector<float>> sums;
  on_every_target([&] {
    for (const double scale : {1.0, 1.0 / 5}) {
      std::vector<float>& out = sums.emplace_back(1009);
      kernels::sum(DType::float32, from, scale, std::as_writable_bytes(std::span(out)), nullptr);
    }
  });
  for (std::size_t i = 2; i < sums.size(); ++i) {
    CHECK(std::ranges::equal(std::as_bytes(std::span(sums[i])), std::as_bytes(std::span(sums[i % 2]))));
  }
}

TEST_CASE("kernels: sums of 16-bit floats are rounded once") {
  on_every_target([] {
    constexpr std::size_t kCount = 77;
    // In bfloat16 1 + 2^-8 is 1 again, but 1 + 2 · 2^-8 is not.
    const std::vector<float> one(kCount, 1.0F);
    const std::vector<float> little(kCount, 0x1p-8F);
    std::vector<std::uint16_t> narrow_one(kCount);
    std::vector<std::uint16_t> narrow_little(kCount);
    kernels::narrow(DType::bfloat16, one, std::as_writable_bytes(std::span(narrow_one)));
    kernels::narrow(DType::bfloat16, little, std::as_writable_bytes(std::span(narrow_little)));
    const auto* a = reinterpret_cast<const std::byte*>(narrow_one.data());
    const auto* b = reinterpret_cast<const std::byte*>(narrow_little.data());
    const std::vector<const std::byte*> in = {a, b, b};
    std::vector<std::uint16_t> out(kCount);
    CHECK(kernels::sum(DType::bfloat16, in, 1, std::as_writable_bytes(std::span(out)), nullptr));
    std::vector<float> wide(kCount);
    kernels::add_widened(DType::bfloat16, std::as_bytes(std::span(out)), 1, wide);
    CHECK(wide == std::vector<float>(kCount, 1 + 0x1p-7F));
  });
}

TEST_CASE("kernels: a sum that is not finite is seen wherever it stands") {
  on_every_target([] {
    constexpr std::size_t kCount = 131;
    for (std::size_t at = 0; at < kCount; ++at) {
      std::vector<float> large(kCount, 1.0F);
      large[at] = 3e38F;
      const std::vector<const std::byte*> in(2, reinterpret_cast<const std::byte*>(large.data()));
      std::vector<float> out(kCount);
      CHECK_FALSE(kernels::sum(DType::float32, in, 1, std::as_writable_bytes(std::span(out)), nullptr));
      CHECK(kernels::sum(DType::float32, in, 0.5, std::as_writable_bytes(std::span(out)), nullptr));
    }
  });
}

TEST_CASE("kernels: an inner product is exact for integers, and has the same bits on every instruction set") {
  const auto square = [](DType type, const auto& values) {
    return kernels::inner_product(type, std::as_bytes(std::span(values)), std::as_bytes(std::span(values)));
  };
  for (const std::size_t count : {0U, 1U, 16U, 37U, 1031U}) {
    std::vector<float> integers(count);
    std::vector<double> fractions(count);
    for (std::size_t i = 1; i <= count; ++i) {
      integers[i - 1] = static_cast<float>(i);
      fractions[i - 1] = 1 / static_cast<double>(i);
    }
    const double of_fractions = square(DType::float64, fractions);
    CHECK(of_fractions ==
          doctest::Approx(std::inner_product(fractions.begin(), fractions.end(), fractions.begin(), 0.0)));
    on_every_target([&] {
      CHECK(6 * square(DType::float32, integers) == static_cast<double>(count * (count + 1) * (2 * count + 1)));
      CHECK(square(DType::float64, fractions) == of_fractions);
    });
  }
}

TEST_CASE("kernels: copies have the same bytes") {
  on_every_target([] {
    for (const std::size_t bytes : {0U, 1U, 31U, 128U, 1024U, 1025U, 4099U}) {
      std::vector<std::byte> in(bytes);
      for (std::size_t i = 0; i < bytes; ++i) in[i] = static_cast<std::byte>(i * 7 + 1);
      for (const auto copy : {kernels::copy, kernels::copy_and_claim}) {
        std::vector<std::byte> out(bytes + 1);
        copy(in, out.data());
        CHECK(std::equal(in.begin(), in.end(), out.begin()));
        CHECK(out.back() == std::byte{0});
      }
    }
  });
}

}  // namespace gossamer::test::sums_test
