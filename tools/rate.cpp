#include "tools/rate.hpp"

#include <array>
#include <utility>

#include "base/number.hpp"

namespace gossamer::tools {

std::optional<double> parse_rate(std::string_view text) {
  constexpr std::array kUnits = {std::pair("kbit", 1e3), std::pair("mbit", 1e6), std::pair("gbit", 1e9)};
  for (const auto& [unit, bits] : kUnits) {
    if (!text.ends_with(unit)) continue;
    const auto number = parse_number<double>(text.substr(0, text.size() - 4));
    if (number && *number > 0) return *number * bits / 8;
  }
  return std::nullopt;
}

}  // namespace gossamer::tools
