#pragma once

#include <initializer_list>
#include <stdexcept>
#include <string>
#include <utility>

#include "base/sentence.hpp"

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
  Error(Status status, const std::string& message) : std::runtime_error(message), status_(status) {}
  [[nodiscard]] Status status() const noexcept { return status_; }

 private:
  Status status_;
};

/// Returns the exception that is being handled as an Error. The status is `memory` for std::bad_alloc, `system` for
/// std::system_error, and `internal` for all others that are no Error. Only for use within a handler.
[[nodiscard]] Error current_error() noexcept;

namespace detail {

[[noreturn]] void throw_error(Status status, std::initializer_list<Part> parts);

}  // namespace detail

/// Throws `Error{status}` with the parts joined.
template <typename... Parts>
[[noreturn]] void fail(Status status, const Parts&... parts) {
  detail::throw_error(status, {detail::as_part(parts)...});
}

}  // namespace gossamer
