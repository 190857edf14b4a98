#pragma once

#include <cstddef>

#include "base/blob.hpp"

/// Lossless compression of memory that holds floating-point numbers of unknown type and alignment. A *plane* is every
/// eighth byte. The planes of signs and exponents have few frequent values, and the other planes are noise.
///
/// The payload has the number of bytes as a uint16, and then the eight planes. A plane begins with the length of its
/// codes as a uint16. If that length is 0, the plane's bytes follow. Otherwise a table of 16 bytes and the codes
/// follow. The table's entry i has a Rice code: i / 2 zeros, a one, and the bit i % 2. Any other byte follows eight
/// zeros.
namespace gossamer::byte_planes {

constexpr std::size_t kMostBytes = 0xFFFF;

/// `bytes` has kMostBytes at most. The payload is at most 18 bytes longer.
Blob encode(Bytes bytes);
/// Throws `corrupt`.
Blob decode(Bytes payload);

}  // namespace gossamer::byte_planes
