#include "base/quantity.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <utility>

#include "base/number.hpp"

namespace gossamer {
namespace {

using UnitFactor = std::pair<std::string_view, double>;

constexpr auto kNanosecondsOf = std::to_array<UnitFactor>({{"ns", 1},
                                                           {"us", 1e3},
                                                           {"µs", 1e3},
                                                           {"μs", 1e3},
                                                           {"ms", 1e6},
                                                           {"s", 1e9},
                                                           {"sec", 1e9},
                                                           {"m", 60e9},
                                                           {"min", 60e9},
                                                           {"h", 3600e9},
                                                           {"d", 86400e9}});
constexpr auto kBitsOf = std::to_array<UnitFactor>({{"bit", 1},
                                                    {"bit/s", 1},
                                                    {"bits/s", 1},
                                                    {"Bit", 1},
                                                    {"Bit/s", 1},
                                                    {"bps", 1},
                                                    {"b/s", 1},
                                                    {"B/s", 8},
                                                    {"Bps", 8},
                                                    {"byte/s", 8},
                                                    {"Byte/s", 8}});

std::optional<double> factor_in(const auto& table, std::string_view unit) {
  const auto found = std::ranges::find(table, unit, &UnitFactor::first);
  return found == table.end() ? std::nullopt : std::optional(found->second);
}

// Removes a prefix such as k or Mi from the unit, and returns its factor.
double take_prefix(std::string_view& unit, double thousand) {
  constexpr std::string_view kPrefixes = "kKmMgGtTpPeE";
  const std::size_t place = unit.empty() ? std::string_view::npos : kPrefixes.find(unit.front());
  if (place == std::string_view::npos) return 1;
  const bool is_binary = unit.size() > 1 && (unit[1] == 'i' || unit[1] == 'I');
  unit.remove_prefix(is_binary ? 2 : 1);
  double factor = 1;
  for (std::size_t power = 0; power <= place / 2; ++power) factor *= is_binary ? 1024 : thousand;
  return factor;
}

// In ones, bytes, nanoseconds or bits per second. All factors are whole, so that 10ms is the same double as 0.01.
std::optional<double> factor_of_unit(std::string_view unit, Quantity kind) {
  if (kind == Quantity::duration) return factor_in(kNanosecondsOf, unit);
  if (kind == Quantity::count && (unit == "B" || unit == "b")) return 1e9;
  const double prefix = take_prefix(unit, kind == Quantity::size ? 1024 : 1000);
  if (kind == Quantity::rate) {
    const std::optional<double> bits = factor_in(kBitsOf, unit);
    return bits ? std::optional(prefix * *bits) : std::nullopt;
  }
  const bool is_known = unit.empty() || (kind == Quantity::size && (unit == "B" || unit == "b"));
  return is_known ? std::optional(prefix) : std::nullopt;
}

}  // namespace

std::optional<double> parse_real(std::string_view text) {
  if (!text.starts_with("0x")) return parse_number<double>(text);
  text.remove_prefix(2);
  const bool is_plain = text.find_first_of("+- ") != 0 && text.find_first_of("ABCDEFP") == std::string_view::npos;
  return is_plain ? parse_number<double>(text, std::chars_format::hex) : std::nullopt;
}

std::optional<double> parse_quantity(std::string_view text, Quantity kind, std::string_view unit) {
  if (const std::optional<double> plain = parse_real(text)) return plain;
  const std::size_t digits = text.find_last_of("0123456789.") + 1;
  const std::optional<double> number = parse_number<double>(text.substr(0, digits));
  const std::size_t letters = text.find_first_not_of(' ', digits);
  if (!number || letters == std::string_view::npos) return std::nullopt;
  const std::optional<double> factor = factor_of_unit(text.substr(letters), kind);
  if (!factor || !std::isfinite(*number * *factor)) return std::nullopt;
  return *number * *factor / factor_of_unit(unit, kind).value();
}

std::optional<std::uint64_t> parse_whole(std::string_view text, Quantity kind, std::string_view unit) {
  if (const auto exact = parse_number<std::uint64_t>(text)) return exact;
  const std::optional<double> value = parse_quantity(text, kind, unit);
  if (!value || *value < 0 || *value > 0x1p53) return std::nullopt;  // Beyond that a double has lost digits.
  const double whole = std::round(*value);
  const bool may_round = kind == Quantity::size && unit.empty() && whole >= 100 && !parse_real(text);
  if (!may_round && std::abs(*value - whole) > whole * 0x1p-51) return std::nullopt;
  return static_cast<std::uint64_t>(whole);
}

std::string without_exponent(double value, int digits) {
  std::string text = general(value, digits);
  if (text.find('e') == std::string::npos) return text;
  return fixed(value, std::max(0, digits - 1 - static_cast<int>(std::floor(std::log10(std::abs(value))))));
}

}  // namespace gossamer
