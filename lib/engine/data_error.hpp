#pragma once

#include <cstdint>
#include <string_view>

#include "base/error.hpp"

namespace gossamer {

/// The data that a rank has passed cannot be used. All ranks that need them throw this, and the communicator goes on.
class DataError : public Error {
 public:
  using Error::Error;
};

/// Whether the error is about a call's data or values. The ranks go on after such an error, and nobody must be told.
inline bool is_about_data(const Error& error) noexcept {
  return error.status() == Status::numeric || dynamic_cast<const DataError*>(&error) != nullptr;
}

/// Throws the error that the other ranks return when `rank` has passed data that cannot be used.
[[noreturn]] inline void fail_for_data(std::string_view tensor, int rank, Status status) {
  throw DataError(status, sentence("the data that rank ", rank, " has passed for '", tensor,
                                   "' cannot be used; its goss_last_error() says why"));
}

/// Throws the error that all ranks return when a sum of uncompressed values has NaN or Inf.
[[noreturn]] inline void fail_for_sum(std::string_view tensor) {
  fail(Status::numeric, "the sum of '", tensor, "' is not finite: NaN or Inf in a rank's input, or an overflow");
}

/// The step that a rank's state of a tensor has reached.
struct StateStep {
  int rank = 0;
  std::uint32_t number = 0;
};

/// Throws `mismatch` if the states of two ranks have reached different steps. `unit`: what a step is.
inline void expect_same_step(std::string_view tensor, std::string_view unit, StateStep theirs, StateStep mine) {
  if (theirs.number == mine.number) return;
  fail(Status::mismatch, "on '", tensor, "' rank ", theirs.rank, " is at ", unit, " ", theirs.number, ", rank ",
       mine.rank, " at ", mine.number, ": load states of one step");
}

}  // namespace gossamer
