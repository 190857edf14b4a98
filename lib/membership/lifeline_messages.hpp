#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.hpp"
#include "lib/membership/failure_detector.hpp"

/// What ranks say on their lifelines, as frames of a FrameStream.
namespace gossamer::lifeline_wire {

/// hello is the first frame of the rank that connects, welcome the reply.
enum Kind : std::uint32_t { hello = 1, welcome = 2, news = 3, farewell = 4, answer = 5, progress = 6 };

struct Hello {
  std::uint64_t token;  ///< of the rank that listens
  std::int32_t rank;    ///< the one that connects
  std::int32_t zero;    ///< padding
};

/// A rank's call, in answer to a roll call.
struct Answer {
  std::uint32_t roll_call = 0;  ///< the number of the roll call
  std::int32_t rank = 0;
  std::string call;
};

/// Bytes of a long call still reach some rank.
struct ProgressReport {
  std::uint32_t number;            ///< one more than that of the last report of which this rank has heard
  std::uint32_t age_milliseconds;  ///< of the call
};

constexpr std::size_t kLargestNews = 2 * sizeof(std::int32_t) + FailureDetector::kLongestSentence;

template <typename T>
std::vector<std::byte> bytes_of(const T& value) {
  const auto bytes = std::as_bytes(std::span(&value, 1));
  return {bytes.begin(), bytes.end()};
}

/// `text` as ranks send, compare and log it: one line of at most FailureDetector::kLongestSentence bytes.
std::string one_line(std::string_view text);

std::vector<std::byte> encode(const Failure& failure);
std::vector<std::byte> encode(const Answer& answer);
/// Throw `corrupt` for bytes that no rank of `size` ranks can have sent.
Failure decode_failure(Bytes payload, int size);
Answer decode_answer(Bytes payload, int size);

}  // namespace gossamer::lifeline_wire
