#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/bytes.hpp"

/// Processes tell each other blobs. These functions write a blob, which grows as needed, and a ByteReader reads it. The
/// functions that read throw `corrupt`.
namespace gossamer {

using Blob = std::vector<std::byte>;

/// The bytes of a value without padding.
template <typename T>
Bytes bytes_in(const T& value) noexcept {
  static_assert(std::has_unique_object_representations_v<T>);
  return std::as_bytes(std::span(&value, 1));
}

inline std::string_view chars_in(Bytes bytes) noexcept {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

void append_bytes(Blob& blob, Bytes bytes);
template <typename Plain>
void append(Blob& blob, const Plain& value) {
  append_bytes(blob, std::as_bytes(std::span(&value, 1)));
}

/// Returns the bytes of `head`, followed by `rest`.
template <typename Head>
Blob blob_with(const Head& head, Bytes rest = {}) {
  Blob blob;
  blob.reserve(sizeof head + rest.size());
  append_bytes(blob, bytes_in(head));
  append_bytes(blob, rest);
  return blob;
}

/// A number takes a byte for every seven bits, since at the start every rank may get the blob of every other rank.
void append_number(Blob& blob, std::uint64_t number);
std::uint64_t take_number(ByteReader& reader);

/// The length, and then the bytes.
void append_counted(Blob& blob, Bytes bytes);
Bytes take_counted(ByteReader& reader);

void append_text(Blob& blob, std::string_view text);
std::string take_text(ByteReader& reader);

}  // namespace gossamer
