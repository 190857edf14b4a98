#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/quantity.hpp"

namespace gossamer::tools {

/// The values that a numeric option takes. The limits are written as a user would type them.
struct OptionRange {
  Quantity kind = Quantity::count;
  std::string least;
  std::string most;
  std::string_view unit = {};  ///< of the option's variable, and of a plain number; empty for counts and bytes
  bool needs_unit = false;     ///< A plain number is refused.
  bool is_binary = false;      ///< A count whose K, M and G are powers of 1024.

  /// The plain number that the text stands for, or nothing if it is not valid.
  [[nodiscard]] std::optional<std::string> read(std::string_view text) const;
  /// What --help calls the value, such as DURATION.
  [[nodiscard]] std::string name() const;
  /// "1ms to 1h; a plain number is seconds"
  [[nodiscard]] std::string limits() const;
  /// Why `text` is not valid, and what is.
  [[nodiscard]] std::string refusal(std::string_view text) const;
  /// A value of the variable as a user would type it. Empty outside the range, where it means "not given".
  [[nodiscard]] std::string shown(double value) const;
};

}  // namespace gossamer::tools
