#include "compress/quantisation/natural.hpp"

#include <algorithm>
#include <bit>
#include <limits>

#include "tests/compress/codec_probes.hpp"
#include "tests/support/every_target.hpp"

/// The kernels in plain scalar C++.
namespace gossamer::natural::reference {

std::uint32_t plain_field(const RoundingSource& source, std::size_t i) noexcept {
  const std::uint64_t element = source.first + i;
  return field_of(std::bit_cast<std::uint32_t>(source.values[i]), upper_bits(source.own, element),
                  lower_bits(source.own, element, kLowerBits));
}

float plain_value(std::uint32_t field, bool negative) noexcept {
  return std::bit_cast<float>(field << 23 | (negative ? 0x80000000U : 0));
}

void encode_fields(const RoundingSource& source, const Fields& out) noexcept {
  std::fill(out.signs.begin(), out.signs.end(), std::byte{0});
  for (std::size_t i = 0; i < source.values.size(); ++i) {
    out.fields[i] = static_cast<std::byte>(plain_field(source, i));
    if (std::bit_cast<std::uint32_t>(source.values[i]) >> 31 != 0) out.signs[i / 8] |= std::byte{1} << (i % 8);
  }
}

bool add_fields(Bytes fields, Bytes signs, float scale, std::span<float> out) noexcept {
  for (std::size_t i = 0; i < out.size(); ++i) {
    const auto field = static_cast<std::uint32_t>(fields[i]);
    if (field > kLargestField) return false;
    out[i] += scale * plain_value(field, (signs[i / 8] >> (i % 8) & std::byte{1}) != std::byte{0});
  }
  return true;
}

void encode_codes(const RoundingSource& source, std::uint32_t base, MutableBytes codes) noexcept {
  for (std::size_t i = 0; i < source.values.size(); ++i) {
    const auto bits = std::bit_cast<std::uint32_t>(source.values[i]);
    codes[i] = static_cast<std::byte>(code_of(bits, plain_field(source, i), base));
  }
}

void add_codes(Bytes codes, std::uint32_t base, float scale, std::span<float> out) noexcept {
  for (std::size_t i = 0; i < out.size(); ++i) {
    const auto code = static_cast<std::uint32_t>(codes[i]);
    const std::uint32_t field = (code & 0x7fU) == 0 ? 0 : (code & 0x7fU) + base;
    out[i] += scale * plain_value(field, code >= 0x80);
  }
}

}  // namespace gossamer::natural::reference

namespace gossamer::natural_test {
namespace {

using Payload = std::vector<std::byte>;

constexpr std::size_t kHeader = 12;

TEST_CASE("natural: of the 2^23 uniforms exactly as many round up as the mantissa says") {
  for (const std::uint32_t mantissa : {0U, 1U, 0x7fffU, 0x8000U, 0x2aaaabU, 0x400000U, 0x7fffffU}) {
    for (const std::uint32_t field : {0U, 1U, 127U, 253U}) {
      std::uint32_t up = 0;
      for (std::uint32_t u = 0; u < 1U << 23; ++u) {
        up += natural::field_of(field << 23 | mantissa, u >> 15, u & 0x7fffU) - field;
      }
      INFO("mantissa ", mantissa, ", exponent field ", field);
      CHECK(up == mantissa);
    }
  }
}

/// Mean and variance of each decoded value over many calls.
struct Statistics {
  std::vector<double> means;
  double errors = 0.0;  ///< mean of ‖Q(x) − x‖²
  double spread = 0.0;  ///< standard error of that mean
};

Statistics statistics_of(const std::string& spec, const std::vector<float>& values, std::uint32_t trials) {
  Subject subject(spec, values);
  Statistics result;
  result.means.assign(values.size(), 0.0);
  double squares = 0.0;
  for (std::uint32_t trial = 0; trial < trials; ++trial) {
    subject.begin(0, trial);
    const std::vector<float> decoded = subject.decode(subject.encode(), values.size());
    double error = 0.0;
    for (std::size_t i = 0; i < values.size(); ++i) {
      result.means[i] += static_cast<double>(decoded[i]) / trials;
      error += std::pow(static_cast<double>(decoded[i]) - static_cast<double>(values[i]), 2);
    }
    result.errors += error / trials;
    squares += error * error / trials;
  }
  result.spread = std::sqrt((squares - result.errors * result.errors) / trials);
  return result;
}

/// The variance of rounding x to the power of two below or above: (x − 2^a)(2^(a+1) − x).
double variance_of(float value) {
  const double size = std::abs(static_cast<double>(value));
  if (size < 0x1p-126) return size * (0x1p-126 - size);
  const double below = std::ldexp(1.0, std::ilogb(size));
  return (size - below) * (2 * below - size);
}

TEST_CASE("natural: unbiased, with the variance of the paper, at most 1/8 of the energy") {
  constexpr std::uint32_t kTrials = 16384;
  std::vector<float> values = make_input("normal", 60, 51);
  values.insert(values.end(), {4.0F / 3.0F, -4.0F / 3.0F, 1.0F, 0.0F});
  for (const std::string spec : {"natural", "natural:bits=8"}) {
    const Statistics found = statistics_of(spec, values, kTrials);
    double expected = 0.0;
    double worst_z = 0.0;
    for (std::size_t i = 0; i < values.size(); ++i) {
      const double variance = variance_of(values[i]);
      expected += variance;
      const double error = std::abs(found.means[i] - static_cast<double>(values[i]));
      if (variance == 0.0) CHECK(error == 0.0);
      if (variance > 0.0) worst_z = std::max(worst_z, error / std::sqrt(variance / kTrials));
    }
    // 64 tests at 4.5 deviations: one false alarm in 2000 seeds; the seed here is fixed.
    INFO(spec, ": ", found.errors, " ± ", found.spread, ", paper ", expected);
    CHECK(worst_z < 4.5);
    CHECK(std::abs(found.errors - expected) < 4.5 * found.spread);
    CHECK(expected <= squared_norm(values) / 8);
  }
}

TEST_CASE("natural: the worst variance is 1/8 of the energy, at 4/3 of a power of two") {
  for (const float power : {0x1p-100F, 1.0F, 0x1p90F}) {
    const float value = 4.0F / 3.0F * power;
    CHECK(variance_of(value) / std::pow(static_cast<double>(value), 2) == doctest::Approx(0.125).epsilon(1e-6));
    const Statistics found = statistics_of("natural", std::vector<float>(16, value), 2000);
    const double energy = 16.0 * std::pow(static_cast<double>(value), 2);
    CHECK(std::abs(found.errors / energy - 0.125) < 4.5 * found.spread / energy);
  }
}

TEST_CASE("natural: subnormals become 0 or the smallest normal, with the right mean") {
  const std::vector<float> values = {0x1p-127F, -0x1.8p-128F, 0x1p-130F};
  constexpr std::uint32_t kTrials = 16384;
  for (const std::string spec : {"natural", "natural:bits=8"}) {
    const Statistics found = statistics_of(spec, values, kTrials);
    for (std::size_t i = 0; i < values.size(); ++i) {
      INFO(spec, " of ", values[i]);
      const double deviation = std::sqrt(variance_of(values[i]) / kTrials);
      CHECK(std::abs(found.means[i] - static_cast<double>(values[i])) < 4.5 * deviation);
    }
  }
}

TEST_CASE("natural: zero and powers of two are exact, the largest floats stay finite") {
  const std::vector<float> exact = {0.0F, -0.0F, 1.0F, -0.5F, 0x1p-126F, -0x1p127F, 0x1p-20F};
  Subject nine("natural", exact);
  CHECK(nine.decode(nine.encode(), exact.size()) == exact);
  const std::vector<float> near = {0.0F, 1.0F, -0.5F, 0x1p-124F, -0x1p-60F};
  Subject eight("natural:bits=8", near);
  CHECK(eight.decode(eight.encode(), near.size()) == near);
  const float largest = std::numeric_limits<float>::max();
  for (const std::string spec : {"natural", "natural:bits=8"}) {
    Subject subject(spec, {largest, -largest});
    CHECK(subject.decode(subject.encode(), 2) == std::vector<float>{0x1p127F, -0x1p127F});
  }
}

TEST_CASE("natural: 8 bits keep 127 powers below the largest value's and drop the rest, however large it is") {
  for (const float top : {1.5F, 0x1.8p100F, 0x1.8p-60F}) {
    INFO("largest ", top);
    Subject subject("natural:bits=8", {top, top * 0x1p-124F, top * 0x1p-125F * 0.6F, top * 0x1p-10F});
    for (std::uint32_t call = 0; call < 50; ++call) {
      subject.begin(0, call);
      const std::vector<float> decoded = subject.decode(subject.encode(), 4);
      CHECK(decoded[0] >= top / 1.5F);
      CHECK(decoded[3] >= top / 1.5F * 0x1p-10F);
      if (top > 1.0F) CHECK(decoded[1] > 0.0F);
    }
  }
}

TEST_CASE("natural: an element's random bits do not depend on how the tensor is divided") {
  constexpr std::size_t kCount = 3001;
  for (const std::string spec : {"natural", "natural:bits=8"}) {
    Subject subject(spec, std::vector<float>(kCount, 1.5F));
    const std::vector<float> whole = subject.decode(subject.encode(), kCount);
    std::vector<float> parts;
    std::size_t length = 1;
    for (std::size_t at = 0; at < kCount; at += length, length += 7) {
      const std::size_t count = std::min(length, kCount - at);
      const std::vector<float> part = subject.decode(subject.encode(at, count), count);
      parts.insert(parts.end(), part.begin(), part.end());
    }
    INFO(spec);
    CHECK(parts == whole);
  }
}

TEST_CASE("natural: ranks and calls round independently of each other") {
  const std::vector<float> values(10000, 1.5F);
  Subject subject("natural", values);
  const std::vector<float> first = subject.decode(subject.encode(), values.size());
  for (const auto& [rank, call] : {std::pair{1U, 1U}, std::pair{0U, 2U}}) {
    subject.begin(rank, call);
    const std::vector<float> other = subject.decode(subject.encode(), values.size());
    double both = 0.0;
    for (std::size_t i = 0; i < values.size(); ++i) both += first[i] == other[i] ? 1.0 : 0.0;
    // Independent random bits agree in half of the places; the deviation of 10000 is 50.
    CHECK(std::abs(both - 5000.0) < 250.0);
  }
}

TEST_CASE("natural: 9 or 8 bits a value; impossible headers and fields are corrupt") {
  for (const std::size_t count : {std::size_t{0}, std::size_t{1}, std::size_t{8}, std::size_t{1009}}) {
    Subject nine("natural", make_input("normal", count, 52));
    CHECK(nine.encode().size() == kHeader + count + (count + 7) / 8);
    Subject eight("natural:bits=8", make_input("normal", count, 52));
    CHECK(eight.encode().size() == kHeader + count);
  }
  Subject nine("natural", make_input("normal", 70, 52));
  const Payload good = nine.encode();
  CHECK(status_of_decode(nine, with_bytes(good, 10, std::uint16_t{1})) == Status::corrupt);
  for (const std::uint16_t bits : {0, 7, 8, 10}) {
    CHECK(status_of_decode(nine, with_bytes(good, 8, bits)) == Status::corrupt);
  }
  for (const std::size_t at : {kHeader, kHeader + 69}) {
    CHECK(status_of_decode(nine, with_bytes(good, at, std::uint8_t{254})) == Status::ok);
    CHECK(status_of_decode(nine, with_bytes(good, at, std::uint8_t{255})) == Status::corrupt);
  }
  Subject eight("natural:bits=8", make_input("normal", 70, 52));
  const Payload codes = eight.encode();
  CHECK(status_of_decode(eight, with_bytes(codes, 10, std::uint16_t{127})) == Status::ok);
  CHECK(status_of_decode(eight, with_bytes(codes, 10, std::uint16_t{128})) == Status::corrupt);
}

TEST_CASE("natural: other numbers of bits are refused by name") {
  check_refused({"natural:bits=7", "natural:bits=10", "natural:bits=x"});
}

TEST_CASE("natural kernels: fields, codes and their decoding equal the reference") {
  on_every_target([] {
    for (const std::size_t count :
         {std::size_t{0}, std::size_t{1}, std::size_t{63}, std::size_t{64}, std::size_t{3001}}) {
      for (const std::uint64_t first : {0ULL, 3ULL, (1ULL << 34) - 37}) {
        INFO(count, " values from ", first, ", seed 53");
        const std::vector<float> values = make_input("wide range", count, 53);
        const RoundingSource source{values, {42, 1, 1}, first};
        Payload fields(count), expected_fields(count), signs((count + 7) / 8), expected_signs((count + 7) / 8);
        natural::encode_fields(source, {fields, signs});
        natural::reference::encode_fields(source, {expected_fields, expected_signs});
        CHECK(fields == expected_fields);
        CHECK(signs == expected_signs);
        std::vector<float> out = make_input("normal", count, 54);
        std::vector<float> expected = out;
        CHECK(natural::add_fields(fields, signs, -1.0F, out));
        CHECK(natural::reference::add_fields(fields, signs, -1.0F, expected));
        CHECK(out == expected);
        natural::encode_codes(source, 80, fields);
        natural::reference::encode_codes(source, 80, expected_fields);
        CHECK(fields == expected_fields);
        natural::add_codes(fields, 80, -1.0F, out);
        natural::reference::add_codes(fields, 80, -1.0F, expected);
        CHECK(out == expected);
      }
    }
  });
}

}  // namespace
}  // namespace gossamer::natural_test
