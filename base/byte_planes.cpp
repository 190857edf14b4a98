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
  Blob codes(plane.size() * kLongestCode / 8 + sizeof(std::uint64_t));
  BitWriter writer(codes);
  const auto code_at = [&](std::size_t i) { return book[static_cast<std::uint8_t>(plane[i])]; };
  for (std::size_t i = 0; i + 1 < plane.size(); i += 2) {
    const Code first = code_at(i);
    const Code second = code_at(i + 1);
    writer.put_with_slack(first.bits | second.bits << first.count, first.count + second.count);
  }
  if (plane.size() % 2 == 1) writer.put(code_at(plane.size() - 1).bits, code_at(plane.size() - 1).count);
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

void take_plane(ByteReader& payload, MutableBytes room) {
  const auto length = payload.get<std::uint16_t>();
  if (length == 0) return ByteWriter(room).put_bytes(payload.take(room.size()));
  const auto table = payload.get<Table>();
  BitReader codes(payload.take(length));
  constexpr std::size_t kAtOnce = BitReader::kPeekBits / kLongestCode;
  std::uint64_t bits = 0;
  const auto next = [&] {
    const auto zeros = static_cast<unsigned>(std::countr_zero(bits | 1U << kEscape));
    const auto value =
        static_cast<std::byte>(zeros < kEscape ? table[2 * zeros + (bits >> (zeros + 1) & 1)] : bits >> kEscape);
    const unsigned count = zeros < kEscape ? zeros + 2 : kLongestCode;
    bits >>= count;
    codes.skip(count);
    return value;
  };
  std::size_t done = 0;
  for (bits = codes.peek(); done + kAtOnce <= room.size(); bits = codes.peek()) {
    for (std::size_t i = 0; i < kAtOnce; ++i) room[done++] = next();
  }
  std::ranges::generate(room.subspan(done), next);
  codes.expect_end();
}

/// Memory for all planes. With a constant distance between the planes, the compiler moves whole vectors.
using Planes = std::array<std::array<std::byte, kMostBytes / kPlanes + 1>, kPlanes>;

/// Calls move(position among the bytes, plane, position in the plane).
template <typename Move>
void for_each_byte(std::size_t bytes, const Move& move) noexcept {
  for (std::size_t i = 0; i < bytes / kPlanes; ++i) {
    for (std::size_t plane = 0; plane < kPlanes; ++plane) move(i * kPlanes + plane, plane, i);
  }
  for (std::size_t at = bytes - bytes % kPlanes; at < bytes; ++at) move(at, at % kPlanes, at / kPlanes);
}

}  // namespace

Blob encode(Bytes bytes) {
  Blob payload;
  payload.reserve(bytes.size() + (1 + kPlanes) * sizeof(std::uint16_t));
  append(payload, static_cast<std::uint16_t>(bytes.size()));
  Planes planes;
  for_each_byte(bytes.size(),
                [&planes, bytes](std::size_t at, std::size_t plane, std::size_t i) { planes[plane][i] = bytes[at]; });
  for (std::size_t plane = 0; plane < kPlanes; ++plane)
    append_plane(payload, Bytes(planes[plane]).first(length_of(plane, bytes.size())));
  return payload;
}

Blob decode(Bytes payload) {
  ByteReader reader(payload);
  Blob bytes(reader.get<std::uint16_t>());
  Planes planes;
  for (std::size_t plane = 0; plane < kPlanes; ++plane)
    take_plane(reader, MutableBytes(planes[plane]).first(length_of(plane, bytes.size())));
  for_each_byte(bytes.size(), [&planes, out = bytes.data()](std::size_t at, std::size_t plane, std::size_t i) {
    out[at] = planes[plane][i];
  });
  reader.expect_end();
  return bytes;
}

}  // namespace gossamer::byte_planes
