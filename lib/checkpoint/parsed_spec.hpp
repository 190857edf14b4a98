#pragma once

#include <string>
#include <string_view>

/// Specs in one spelling: with every key in alphabetical order, with the defaults, and with numbers in their shortest
/// form. The text of an unknown name stays as it is.
namespace gossamer {

[[nodiscard]] std::string parsed_codec(std::string_view spec);
[[nodiscard]] std::string parsed_mixing(std::string_view spec);
[[nodiscard]] std::string parsed_outer(std::string_view spec);

/// Whether two specs compress alike. ef= and dense_calls= do not count.
[[nodiscard]] bool is_same_codec(std::string_view a, std::string_view b);

/// The part of a spec before its options.
[[nodiscard]] inline std::string_view name_in(std::string_view spec) noexcept {
  return spec.substr(0, spec.find(':'));
}

}  // namespace gossamer
