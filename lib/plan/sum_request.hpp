#pragma once

#include <optional>

#include "lib/collectives/call_header.hpp"
#include "lib/engine/data_error.hpp"

namespace gossamer {

class Snapshot;
struct SumTranscript;

/// Why this rank's data cannot be used, if there is a reason. The call is made all the same, with other data, since the
/// other ranks wait for it. The call changes nothing, and fails on all ranks with the same status.
class DataRefusal {
 public:
  DataRefusal() = default;
  explicit DataRefusal(const Error& error) : error_(std::in_place, error.status(), error.what()) {}

  explicit operator bool() const noexcept { return error_.has_value(); }
  [[nodiscard]] Status status() const noexcept { return error_ ? error_->status() : Status::ok; }
  [[nodiscard]] const DataError& error() const { return error_.value(); }
  void throw_if_any() const {
    if (error_) throw DataError(*error_);
  }

 private:
  std::optional<DataError> error_;
};

/// What an outer step may do with the caller's array.
enum class MixMode {
  apart,     ///< The array stays as it is until the call succeeds.
  in_place,  ///< The array is working memory; see goss_mix_in_place().
  deferred,  ///< Like in_place, but only ModelExchange::commit() moves the common model and writes the result.
};

/// The array of a call that is no all-reduce.
struct CallData {
  std::byte* data = nullptr;
  DataRefusal refusal{};
  MixMode mode = MixMode::apart;
};

/// What Plan::look_on_device() has found of data that are summed in device memory.
struct DeviceData {
  bool is_finite = true;
};

/// All that belongs to one all-reduce. What the pointers refer to outlives the coroutine.
struct SumRequest {
  std::byte* data = nullptr;
  Op op = Op::sum;
  bool flushes = false;
  /// All ranks make this all-reduce, with finite data and states of the same step, and no rank's plan has_loaded(). The
  /// call then exchanges no headers, unless the sum needs the records. All ranks must say the same.
  bool is_agreed = false;
  bool is_watched = true;  ///< The plan's NormWatch looks at the values. An Average looks at them by itself.
  std::optional<DeviceData> device{};  ///< It is empty for data in host memory.
  DataRefusal refusal{};
  std::uint64_t number = 0;             ///< An all-reduce without a tensor has this number among the team's such calls.
  SumTranscript* transcript = nullptr;  ///< The sum writes here how its result comes about, if it can.
  const Snapshot* snapshot = nullptr;   ///< A step's copy of data and state spares a speculative sum its own copy.
};

}  // namespace gossamer
