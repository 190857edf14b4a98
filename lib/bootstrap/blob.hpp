#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.hpp"

/// Ranks tell each other blobs while they make a communicator. Every rank may get the blob of every other rank, so
/// numbers and lengths take only the bytes that they need. The functions that read throw `corrupt`.
namespace gossamer {

using Blob = std::vector<std::byte>;

void append_bytes(Blob& blob, Bytes bytes);
template <typename Plain>
void append(Blob& blob, const Plain& value) {
  append_bytes(blob, std::as_bytes(std::span(&value, 1)));
}

/// A number takes a byte for every seven bits.
void append_number(Blob& blob, std::uint64_t number);
std::uint64_t take_number(ByteReader& reader);

/// The length, and then the bytes.
void append_counted(Blob& blob, Bytes bytes);
Bytes take_counted(ByteReader& reader);

void append_text(Blob& blob, std::string_view text);
std::string take_text(ByteReader& reader);

}  // namespace gossamer
