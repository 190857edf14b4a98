#include "base/byte_planes.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <numeric>
#include <optional>

#include "base/bit_stream.hpp"

namespace gossamer::byte_planes {
namespace {

constexpr std::size_t kPlanes = 8;
constexpr unsigned kEscape = 8;  // zeros
constexpr unsigned kLongestCode = kEscape + 8;

using Table = std::array<std::uint8_t, 2 * kEscape>;

std::size_t length_of(std::size_t plane, std::size_t bytes) noexcept {
  return (bytes + kPlanes - 1 - plane) / kPlanes;
}

/// Returns the most frequent bytes of a sample, the most frequent byte first. Returns nothing for noise.
std::optional<Table> table_for(Bytes plane) {
  constexpr std::size_t kStride = 7;
  std::array<std::uint16_t, 256> counts{};
  for (std::size_t i = 0; i < plane.size(); i += kStride) ++counts[static_cast<std::uint8_t>(plane[i])];
  if (std::ranges::max(counts) <= plane.size() / kStride / Table().size()) return std::nullopt;
  std::array<std::uint8_t, 256> all{};
  std::iota(all.begin(), all.end(), std::uint8_t{0});
  Table table{};
  std::ranges::partial_sort_copy(all, table, [&](std::uint8_t a, std::uint8_t b) { return counts[a] > counts[b]; });
  return table;
}

Blob codes_of(Bytes plane, const Table& table) {
  struct Code {
    unsigned bits;
    unsigned count;
  };
  std::array<Code, 256> book{};
  for (unsigned value = 0; value < book.size(); ++value) book[value] = {value << kEscape, kLongestCode};
  for (unsigned i = 0; i < table.size(); ++i) book[table[i]] = {(1 + 2 * (i % 2)) << (i / 2), i / 2 + 2};
  Blob codes(plane.size() * kLongestCode / 8);
  BitWriter writer(codes);
  for (const std::byte value : plane) {
    const Code code = book[static_cast<std::uint8_t>(value)];
    writer.put(code.bits, code.count);
  }
  codes.resize(static_cast<std::size_t>(writer.finish() - codes.data()));
  return codes;
}

void append_plane(Blob& payload, Bytes plane) {
  if (const std::optional<Table> table = table_for(plane)) {
    if (const Blob codes = codes_of(plane, *table); table->size() + codes.size() < plane.size()) {
      append(payload, static_cast<std::uint16_t>(codes.size()));
      append(payload, *table);
      return append_bytes(payload, codes);
    }
  }
  append(payload, std::uint16_t{0});
  append_bytes(payload, plane);
}

/// Returns the plane, which is as long as `room` and may lie there.
Bytes take_plane(ByteReader& payload, MutableBytes room) {
  const auto length = payload.get<std::uint16_t>();
  if (length == 0) return payload.take(room.size());
  const auto table = payload.get<Table>();
  BitReader codes(payload.take(length));
  for (std::byte& value : room) {
    const std::uint64_t bits = codes.peek();
    const auto zeros = static_cast<unsigned>(std::countr_zero(bits));
    value = static_cast<std::byte>(zeros < kEscape ? table[2 * zeros + (bits >> (zeros + 1) & 1)] : bits >> kEscape);
    codes.skip(zeros < kEscape ? zeros + 2 : kLongestCode);
  }
  codes.expect_end();
  return room;
}

}  // namespace

Blob encode(Bytes bytes) {
  Blob payload;
  payload.reserve(bytes.size() + (1 + kPlanes) * sizeof(std::uint16_t));
  append(payload, static_cast<std::uint16_t>(bytes.size()));
  Blob room(length_of(0, bytes.size()));
  for (std::size_t index = 0; index < kPlanes; ++index) {
    const MutableBytes plane = MutableBytes(room).first(length_of(index, bytes.size()));
    for (std::size_t i = 0; i < plane.size(); ++i) plane[i] = bytes[i * kPlanes + index];
    append_plane(payload, plane);
  }
  return payload;
}

Blob decode(Bytes payload) {
  ByteReader reader(payload);
  Blob bytes(reader.get<std::uint16_t>());
  Blob room(length_of(0, bytes.size()));
  const MutableBytes out = bytes;
  for (std::size_t index = 0; index < kPlanes; ++index) {
    const Bytes plane = take_plane(reader, MutableBytes(room).first(length_of(index, out.size())));
    for (std::size_t i = 0; i < plane.size(); ++i) out[i * kPlanes + index] = plane[i];
  }
  reader.expect_end();
  return bytes;
}

}  // namespace gossamer::byte_planes
