#pragma once

#include <initializer_list>
#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "base/number.hpp"

namespace gossamer {

/// Status codes, with the values of `goss_status` in the C API.
enum class Status : int {
  ok = 0,
  argument = 1,
  mismatch = 2,
  memory = 3,
  timeout = 4,
  peer = 5,
  corrupt = 6,
  numeric = 7,
  unsupported = 8,
  system = 9,
  internal = 10,
};

/// The library's one exception type: a status, and a sentence that names the wrong value and the valid ones, or the
/// rank that caused the failure.
class Error : public std::runtime_error {
 public:
  Error(Status status, const std::string& sentence) : std::runtime_error(sentence), status_(status) {}
  [[nodiscard]] Status status() const noexcept { return status_; }

 private:
  Status status_;
};

namespace detail {

/// One argument of sentence() or fail(): a text, a character or a number. A Part owns no text. Thanks to Parts the
/// code that formats and joins exists once, and not once for each list of argument types.
class Part {
 public:
  template <typename Value>
  explicit Part(const Value& value) noexcept {
    if constexpr (std::is_floating_point_v<Value>) {
      kind_ = Kind::real;
      real_ = static_cast<double>(value);
    } else if constexpr (std::is_same_v<Value, char>) {
      kind_ = Kind::character;
      character_ = value;
    } else if constexpr (std::is_signed_v<Value>) {
      kind_ = Kind::signed_integer;
      signed_ = value;
    } else if constexpr (std::is_unsigned_v<Value>) {
      kind_ = Kind::unsigned_integer;
      unsigned_ = value;
    } else {
      text_ = std::string_view(value);
    }
  }

  void append_to(std::string& text) const;

 private:
  enum class Kind { text, character, signed_integer, unsigned_integer, real };
  Kind kind_ = Kind::text;
  union {
    std::string_view text_;
    char character_;
    long long signed_;
    unsigned long long unsigned_;
    double real_;
  };
};

std::string joined(std::initializer_list<Part> parts);
[[noreturn]] void throw_error(Status status, std::initializer_list<Part> parts);

}  // namespace detail

/// Joins texts and numbers into one sentence: `sentence("ratio=", 2.0, " is outside (0, 1]")`. Real numbers get six
/// digits.
template <typename... Parts>
std::string sentence(const Parts&... parts) {
  return detail::joined({detail::Part(parts)...});
}

/// Throws `Error{status}` with the parts joined.
template <typename... Parts>
[[noreturn]] void fail(Status status, const Parts&... parts) {
  detail::throw_error(status, {detail::Part(parts)...});
}

}  // namespace gossamer
