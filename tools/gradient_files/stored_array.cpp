// Turns the arrays of NumPy and safetensors into row-major float32.
#include <algorithm>
#include <array>
#include <cmath>
#include <limits>

#include "base/error.hpp"
#include "compress/kernels/half.hpp"
#include "tools/gradient_files/formats.hpp"

namespace gossamer::tools {
namespace {

template <typename T>
T stored(const std::byte* bytes) noexcept {
  T value;
  std::memcpy(&value, bytes, sizeof value);
  return value;
}

template <typename T>
long double plain(const std::byte* bytes) noexcept {
  return stored<T>(bytes);
}

template <float (*kWiden)(std::uint16_t)>
long double of_half(const std::byte* bytes) noexcept {
  return kWiden(stored<std::uint16_t>(bytes));
}

/// The floats of 8 bits. In those without a negative zero, that code is the only NaN. The others have NaN and Inf in
/// their highest codes.
template <int kMantissaBits, int kBias, bool kHasNegativeZero>
long double of_eight_bits(const std::byte* bytes) noexcept {
  const int code = std::to_integer<int>(*bytes);
  const int magnitude = code & 0x7f;
  const bool is_finite = kHasNegativeZero ? magnitude < (kMantissaBits == 3 ? 0x7f : 0x7c) : code != 0x80;
  if (!is_finite) return std::numeric_limits<long double>::quiet_NaN();
  const int exponent = magnitude >> kMantissaBits;
  const int mantissa = magnitude % (1 << kMantissaBits) + (exponent > 0 ? 1 << kMantissaBits : 0);
  return std::ldexp(code == magnitude ? mantissa : -mantissa, std::max(exponent, 1) - kBias - kMantissaBits);
}

/// Returns the number of values, and throws unless the data have exactly these.
std::size_t checked_count(const StoredArray& array) {
  const std::size_t most = array.data.size() / array.format.bytes;
  std::size_t count = std::ranges::count(array.dims, 0) > 0 ? 0 : array.format.is_complex ? 2 : 1;
  for (const std::size_t dim : array.dims) count = count == 0 || dim <= most / count ? count * dim : most + 1;
  if (count * array.format.bytes == array.data.size()) return count;
  fail(Status::corrupt, "'", array.name, "' has ", array.data.size(), " bytes, which are too ",
       count > most ? "few" : "many", " for its shape");
}

float value_at(const StoredArray& array, std::size_t index) {
  std::array<std::byte, sizeof(long double)> bytes{};
  const Bytes of_value = array.data.subspan(index * array.format.bytes, array.format.bytes);
  array.format.is_big_endian ? void(std::ranges::reverse_copy(of_value, bytes.begin()))
                             : void(std::ranges::copy(of_value, bytes.begin()));
  const long double value = array.format.read(bytes.data());
  if (std::abs(value) <= static_cast<long double>(std::numeric_limits<float>::max())) return static_cast<float>(value);
  fail(Status::argument, "has ", std::isfinite(value) ? "a value beyond float32" : "NaN or Inf", " in '", array.name,
       "', which no codec takes");
}

/// The place in column-major order of the value that has this place in row-major order.
std::size_t column_major(std::size_t place, const std::vector<std::size_t>& dims) noexcept {
  std::size_t other = 0;
  for (auto dim = dims.rbegin(); dim != dims.rend(); place /= *dim++) other = other * *dim + place % *dim;
  return other;
}

}  // namespace

FloatFormat float_format(std::string_view name) noexcept {
  constexpr std::array<std::pair<std::string_view, FloatFormat>, 11> kFormats = {{
      {"long double", {sizeof(long double), plain<long double>, DType::float64}},
      {"F64", {8, plain<double>, DType::float64}},
      {"C128", {8, plain<double>, DType::float64, true}},
      {"C64", {4, plain<float>, DType::float32, true}},
      {"F32", {4, plain<float>}},
      {"F16", {2, of_half<float16_to_float>, DType::float16}},
      {"BF16", {2, of_half<bfloat16_to_float>, DType::bfloat16}},
      {"F8_E4M3", {1, of_eight_bits<3, 7, true>}},
      {"F8_E5M2", {1, of_eight_bits<2, 15, true>}},
      {"F8_E4M3FNUZ", {1, of_eight_bits<3, 8, false>}},
      {"F8_E5M2FNUZ", {1, of_eight_bits<2, 16, false>}},
  }};
  const auto* const found = std::ranges::find_if(kFormats, [name](const auto& each) { return each.first == name; });
  return found == kFormats.end() ? FloatFormat() : found->second;
}

void add_array(const StoredArray& array, GradientFile& file) {
  constexpr std::size_t kMostSides = 16;
  if (array.format.bytes == 0) return file.left_out.push_back(sentence("'", array.name, "' has ", array.type));
  if (array.dims.size() > kMostSides) {
    fail(Status::argument, "has ", array.dims.size(), " dims in '", array.name, "'; at most 16 are valid");
  }
  const std::size_t count = checked_count(array);
  if (count == 0) return file.left_out.push_back(sentence("'", array.name, "' has no values"));
  Gradient& gradient = file.gradients.emplace_back(Gradient{array.name, array.dims, std::vector<float>(count)});
  gradient.dtype = array.format.sent_as;
  const std::size_t parts = array.format.is_complex ? 2 : 1;
  if (array.format.is_complex || gradient.dims.empty()) gradient.dims.push_back(parts);
  for (std::size_t i = 0; i < count; ++i) {
    gradient.values[i] =
        value_at(array, array.is_column_major ? column_major(i / parts, array.dims) * parts + i % parts : i);
  }
}

}  // namespace gossamer::tools
