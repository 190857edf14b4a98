#pragma once

#include <optional>
#include <string_view>

namespace gossamer::tools {

/// Reads a link's rate in the units of tc, such as "100mbit" or "1gbit", and returns bytes per second. Returns nothing
/// for any other text, and for a rate that is not above 0.
std::optional<double> parse_rate(std::string_view text);

}  // namespace gossamer::tools
