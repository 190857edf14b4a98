#include "base/blob.hpp"

#include "base/error.hpp"

namespace gossamer {
namespace {

constexpr unsigned kMoreBytesFollow = 0x80;

}  // namespace

void append_bytes(Blob& blob, Bytes bytes) {
  blob.insert(blob.end(), bytes.begin(), bytes.end());
}

void append_number(Blob& blob, std::uint64_t number) {
  for (; number >= kMoreBytesFollow; number >>= 7) blob.push_back(static_cast<std::byte>(number | kMoreBytesFollow));
  blob.push_back(static_cast<std::byte>(number));
}

std::uint64_t take_number(ByteReader& reader) {
  std::uint64_t number = 0;
  for (unsigned shift = 0; shift < 64; shift += 7) {
    const auto next = reader.get<std::uint8_t>();
    number |= std::uint64_t{next & ~kMoreBytesFollow} << shift;
    if (next < kMoreBytesFollow) return number;
  }
  fail(Status::corrupt, "another rank has sent a number of more than 64 bits");
}

void append_counted(Blob& blob, Bytes bytes) {
  append_number(blob, bytes.size());
  append_bytes(blob, bytes);
}

Bytes take_counted(ByteReader& reader) {
  return reader.take(take_number(reader));
}

void append_text(Blob& blob, std::string_view text) {
  append_counted(blob, std::as_bytes(std::span(text)));
}

std::string take_text(ByteReader& reader) {
  return std::string(chars_in(take_counted(reader)));
}

}  // namespace gossamer
