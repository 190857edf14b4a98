#pragma once

#include <functional>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <variant>

#include "base/number.hpp"

namespace gossamer {
namespace detail {

/// One argument of sentence() or fail(): a text, a character or a number. A Part owns no text. Thanks to Parts the
/// code that formats and joins exists once, and not once for each list of argument types.
using Part = std::variant<std::string_view, char, long long, unsigned long long, double>;

template <typename Value>
Part as_part(const Value& value) noexcept {
  if constexpr (std::is_floating_point_v<Value>) {
    return static_cast<double>(value);
  } else if constexpr (std::is_same_v<Value, char>) {
    return value;
  } else if constexpr (std::is_integral_v<Value>) {
    return std::conditional_t<std::is_signed_v<Value>, long long, unsigned long long>{value};
  } else {
    return std::string_view(value);
  }
}

std::string joined(std::initializer_list<Part> parts);

}  // namespace detail

/// Joins texts and numbers into one sentence: `sentence("ratio=", 2.0, " is outside (0, 1]")`. Real numbers get six
/// digits.
template <typename... Parts>
std::string sentence(const Parts&... parts) {
  return detail::joined({detail::as_part(parts)...});
}

/// "a, b, c": the items, or what `text_of` makes of each, with `separator` between them.
template <typename Items, typename TextOf = std::identity>
requires(!std::is_convertible_v<Items, std::string_view>) std::string
    join(const Items& items, std::string_view separator = ", ", const TextOf& text_of = {}) {
  std::string text;
  for (const auto& item : items) text += sentence(text.empty() ? "" : separator, std::invoke(text_of, item));
  return text;
}

/// The same for the first `most` items: "a, b and 3 more".
template <typename Items, typename TextOf = std::identity>
std::string join_some(const Items& items, std::size_t most, std::string_view separator = ", ",
                      const TextOf& text_of = {}) {
  if (items.size() <= most) return join(items, separator, text_of);
  return sentence(join(std::span(items).first(most), separator, text_of), " and ", items.size() - most, " more");
}

}  // namespace gossamer
