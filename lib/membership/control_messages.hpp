#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.hpp"
#include "lib/membership/failure_detector.hpp"

/// Ranks send these messages on their control connections, as frames of a FrameStream.
namespace gossamer::control_wire {

/// The kinds 1 and 2 are those of RankHandshakes. Only the receiver's kernel answers a ping.
enum Kind : std::uint32_t { news = 3, farewell = 4, answer = 5, progress = 6, blob = 7, ping = 8 };

/// A rank answers a roll call with the call that it is in.
struct Answer {
  std::uint32_t roll_call = 0;  ///< Roll calls are numbered.
  std::int32_t rank = 0;
  std::string call;
};

/// Bytes of a long call still reach some rank.
struct ProgressReport {
  std::uint32_t number;            ///< It is one more than that of the last report of which this rank has heard.
  std::uint32_t age_milliseconds;  ///< The call has lasted so long.
};

constexpr std::size_t kLargestNews = 2 * sizeof(std::int32_t) + FailureDetector::kLongestSentence;
constexpr std::size_t kLargestBlob = std::size_t{1} << 20;  ///< A rank may have an endpoint for each of 32 rails.

/// Returns `text` as ranks send, compare and log it: one line of at most FailureDetector::kLongestSentence bytes.
std::string one_line(std::string_view text);

std::vector<std::byte> encode(const Failure& failure);
std::vector<std::byte> encode(const Answer& answer);
/// Both functions throw `corrupt` for bytes that no rank of `size` ranks can have sent.
Failure decode_failure(Bytes payload, int size);
Answer decode_answer(Bytes payload, int size);

}  // namespace gossamer::control_wire
