#include "lib/membership/control_messages.hpp"

namespace gossamer::control_wire {
namespace {

struct NewsHead {
  std::int32_t rank;
  std::int32_t status;
};

struct AnswerHead {
  std::uint32_t roll_call;
  std::int32_t rank;
};

std::string rest_of(ByteReader& reader) {
  return one_line(chars_in(reader.take(reader.remaining())));
}

}  // namespace

std::string one_line(std::string_view text) {
  return printable(text.substr(0, FailureDetector::kLongestSentence));
}

std::vector<std::byte> encode(const Failure& failure) {
  const std::string_view text = std::string_view(failure.sentence).substr(0, FailureDetector::kLongestSentence);
  return blob_with(NewsHead{failure.rank, static_cast<std::int32_t>(failure.status)}, std::as_bytes(std::span(text)));
}

std::vector<std::byte> encode(const Answer& answer) {
  return blob_with(AnswerHead{answer.roll_call, answer.rank}, std::as_bytes(std::span(answer.call)));
}

Failure decode_failure(Bytes payload, int size) {
  ByteReader reader(payload);
  const auto head = reader.get<NewsHead>();
  const bool known_status =
      head.status > static_cast<int>(Status::ok) && head.status <= static_cast<int>(Status::internal);
  if (head.rank < -1 || head.rank >= size || !known_status) {
    fail(Status::corrupt, "news of rank ", head.rank, " with status ", head.status);
  }
  return {head.rank, static_cast<Status>(head.status), rest_of(reader)};
}

Answer decode_answer(Bytes payload, int size) {
  ByteReader reader(payload);
  const auto head = reader.get<AnswerHead>();
  if (head.rank < 0 || head.rank >= size) fail(Status::corrupt, "the call that rank ", head.rank, " is in");
  return {head.roll_call, head.rank, rest_of(reader)};
}

}  // namespace gossamer::control_wire
