#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "base/bytes.hpp"
#include "compress/payload/bit_planes.hpp"
#include "compress/payload/ternary.hpp"

/// Payloads of integer sums: codes of one rank or sums of several, under units that all ranks share. Layout:
///
///     u64 count, u64 offset of the first value in the tensor, u16 contributions t, u16 form, tag, units, body
///
/// `tag` belongs to the codec; `units` has one float for each block that the values touch. The body is bit planes
/// (bit_planes.hpp) of the sums of digits, as wide as t · top needs, or base-3 digits if t = 1. Where most codes are 0,
/// it may be Elias codes (elias.hpp) of the sums instead, whatever t is.
namespace gossamer::integer {

constexpr unsigned kMaxContributions = 65535;
constexpr std::size_t kGroup = ternary::kGroup;  ///< values that are processed together

/// How codes add: a code is a digit 0 … top; the sum v of t digits stands for (step · v − t · bias) · unit.
struct Lattice {
  unsigned top = 2;  ///< up to 255
  unsigned bias = 1;
  unsigned step = 1;
};

enum class Form : std::uint16_t { planes, base3, elias };

/// What all payloads of one codec have in common.
struct Format {
  std::string_view codec;  ///< for error sentences
  Lattice lattice;
  std::size_t block = 0;  ///< values that share a unit, counted from the tensor's start; 0: all
  std::size_t tag_bytes = 0;
  Form single = Form::planes;  ///< form of a payload of one contribution
  bool padded = false;         ///< blocks are filled up with digits to a power of two
  /// Elias codes are written if they take at most this fraction of the planes' bytes: 0 never; needs planes and a step
  /// of 1.
  double elias = 0.0;
  double mean = 0.0;  ///< mean size of one contribution's codes; predicts how long Elias codes are
};

/// Some of the values of a chunk, or of the digits of a payload.
struct Range {
  std::size_t first = 0;
  std::size_t count = 0;
};

/// Where the values of one block lie in a chunk. They share a unit.
struct BlockRange {
  std::size_t unit = 0;   ///< index among the chunk's units
  std::size_t first = 0;  ///< in the chunk
  std::size_t count = 0;
};

/// Calls `action` for each block that `values` touch, in a chunk that starts at element `offset` of the tensor.
template <typename Action>
void for_each_block(const Format& format, std::uint64_t offset, Range values, const Action& action) {
  const std::size_t end = values.first + values.count;
  BlockRange block{format.block == 0 ? 0 : (offset % format.block + values.first) / format.block, values.first, 0};
  for (; block.first < end; ++block.unit, block.first += block.count) {
    const std::size_t left = end - block.first;
    block.count = format.block == 0 ? left : std::min(left, format.block - (offset + block.first) % format.block);
    action(block);
  }
}

/// Bits of a sum of `contributions` digits.
unsigned width_of(const Format& format, unsigned contributions) noexcept;
/// Whether Elias codes of `bytes` bytes are short enough to be written instead of the planes of `digits` digits.
bool elias_pays(const Format& format, std::size_t bytes, std::size_t digits, unsigned contributions) noexcept;

/// Digits of the `count` values from element `offset` on, padding included.
std::size_t digit_count(const Format& format, std::uint64_t offset, std::size_t count) noexcept;

/// Bytes that the sum of `contributions` payloads of `count` values usually has.
std::size_t typical_payload_bytes(const Format& format, std::size_t count, unsigned contributions) noexcept;
/// The most bytes that a payload of `count` values may have, with any offset and any number of contributions.
std::size_t max_payload_bytes(const Format& format, std::size_t count) noexcept;

/// A payload, parsed and checked.
struct Payload {
  std::uint64_t offset = 0;
  std::size_t digits = 0;
  unsigned contributions = 0;
  Form form = Form::planes;
  Bytes common;  ///< tag and units: equal in all payloads that may be added
  Bytes units;
  Bytes body;

  /// Throws `corrupt` unless `bytes` can be a payload of `count` values.
  static Payload parse(const Format& format, Bytes bytes, std::size_t count);
  [[nodiscard]] float unit(std::size_t index) const noexcept;
};

/// Several threads write and read a payload in pieces of this many digits.
constexpr std::size_t kPieceDigits = 128 * kGroup;
/// How many values of a chunk that starts at element `offset` make a piece: all where padding moves their digits.
std::size_t piece_values(const Format& format, std::uint64_t offset) noexcept;

/// Writes the fields that precede the tag.
void put_header(ByteWriter& writer, std::size_t count, std::uint64_t offset, unsigned contributions, Form form);

/// The body of a payload of one contribution, which DigitWriters fill.
class DigitBody {
 public:
  /// Takes the memory for this many digits from `writer`, which has written everything that precedes the body.
  DigitBody(const Format& format, std::size_t digits, ByteWriter& writer);
  /// Call this when all digits are written. Returns the payload; `slot` is the memory that the writer writes to, from
  /// its start.
  Bytes finish(MutableBytes slot) const;

 private:
  friend class DigitWriter;

  const Format& format_;
  std::size_t digits_;
  MutableBytes bytes_;
  // Order of memory: share_work() puts the writers' additions to these two counts before finish().
  std::atomic<std::uint64_t> nonzero_{0};
  std::atomic<std::uint64_t> magnitudes_{0};
};

/// Takes some of the digits of a body in order, and writes them as the format wants.
class DigitWriter {
 public:
  /// `digits` begin at a multiple of kGroup.
  DigitWriter(DigitBody& body, Range digits) noexcept;
  /// Memory for the next digits: `wanted` of them or fewer.
  std::span<std::uint8_t> next(std::size_t wanted);
  /// Call this once the memory that next() gave is filled.
  void commit();

 private:
  static constexpr std::size_t kRoom = 4 * kGroup;  ///< digits that are collected before they are written

  void write_planes();
  void write_base3();
  /// The next bytes of the body.
  MutableBytes take(std::size_t bytes) noexcept;

  DigitBody& body_;
  const Format& format_;
  std::size_t left_;  ///< digits that are not written yet
  MutableBytes room_;
  std::size_t used_ = 0;
  std::array<std::uint8_t, kRoom + planes::kWord> digits_{};
};

/// Reads the codes of a payload in Elias form; finds none in a payload of another form.
elias::Reader read_codes(const Format& format, const Payload& payload);

/// Hands out the planes of a payload's digits, group by group. Throws `corrupt`.
class PlaneReader {
 public:
  PlaneReader(const Format& format, const Payload& payload) : PlaneReader(format, payload, {0, payload.digits}) {}
  /// `digits` begin at a multiple of kGroup; in a payload in Elias form at 0.
  PlaneReader(const Format& format, const Payload& payload, Range digits);
  [[nodiscard]] unsigned width() const noexcept { return width_; }
  /// Digits of the next group; 0 after the last.
  [[nodiscard]] std::size_t group() const noexcept { return std::min(kGroup, end_ - next_); }
  /// The planes of the next group.
  const std::byte* next();
  /// The next group as codes, of a payload in Elias form; `codes` has group() elements.
  void next_codes(std::span<float> codes);

 private:
  const std::byte* digits_to_planes(std::size_t count);
  const std::byte* codes_to_planes(std::size_t count);

  const Format& format_;
  const Payload& payload_;
  std::size_t next_;  ///< digit
  std::size_t end_;
  unsigned width_;
  std::size_t used_;  ///< bytes of the body
  elias::Reader codes_;
  std::array<std::uint64_t, planes::words_of(kGroup) * planes::kMaxWidth> planes_{};
};

/// Hands out the sums of a payload, as multiples of the units.
class SumReader {
 public:
  /// `digits`: see PlaneReader.
  SumReader(const Format& format, const Payload& payload, Range digits);
  /// The next `wanted` sums, or fewer at the end of a group. Throws `corrupt`.
  std::span<const float> next(std::size_t wanted);
  /// Exactly out.size() sums.
  void read(std::span<float> out);

 private:
  const Format& format_;
  const Payload& payload_;
  PlaneReader planes_;
  planes::Meaning meaning_;
  std::array<float, kGroup> sums_{};
  std::span<const float> ready_;
};

/// Writes the sum of payloads a and b to `slot`. Throws `corrupt` for payloads whose offsets, tags or units differ.
Bytes merge(const Format& format, Bytes a, Bytes b, std::size_t count, MutableBytes slot);

}  // namespace gossamer::integer
