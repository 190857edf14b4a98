#pragma once

#include <array>
#include <charconv>
#include <cmath>
#include <optional>
#include <string>
#include <string_view>

/// Numbers as text, the same under every locale that the program sets. The library and its tools read all numbers, and
/// write all real numbers, with these functions.
namespace gossamer {

/// Reads a number such as "12", "-0.5" or "1e-3" that fills all of `text`. Before it may be blanks and a plus sign,
/// which printf writes for a field's width and for the flag +. Returns nothing for any other text, for Inf and NaN, and
/// for numbers beyond the range of `Number`. A `format`, if any, is that of std::from_chars.
template <typename Number>
std::optional<Number> parse_number(std::string_view text, auto... format) {
  while (text.starts_with(' ')) text.remove_prefix(1);
  if (text.starts_with('+') && !text.starts_with("+-")) text.remove_prefix(1);
  Number number{};
  const char* const last = text.data() + text.size();
  const auto [end, error] = std::from_chars(text.data(), last, number, format...);
  if (error != std::errc() || end != last || !std::isfinite(static_cast<double>(number))) return std::nullopt;
  return number;
}

namespace detail {

inline std::string text_of(double value, std::chars_format format, int precision) {
  std::array<char, 400> text;  // the largest double has 309 digits before its point
  return {text.data(), std::to_chars(text.data(), text.data() + text.size(), value, format, precision).ptr};
}

}  // namespace detail

/// Without an exponent: fixed(0.013, 3) is "0.013".
inline std::string fixed(double value, int decimals) {
  return detail::text_of(value, std::chars_format::fixed, decimals);
}
/// With an exponent: scientific(0.013, 1) is "1.3e-02".
inline std::string scientific(double value, int decimals) {
  return detail::text_of(value, std::chars_format::scientific, decimals);
}
/// With or without an exponent, whichever is shorter, and without trailing zeros: general(0.013, 2) is "0.013".
inline std::string general(double value, int digits) {
  return detail::text_of(value, std::chars_format::general, digits);
}

}  // namespace gossamer
