#pragma once

#include <cstddef>
#include <cstdint>

#include "base/bit_stream.hpp"

/// Integers that are mostly 0, as gamma codes (Elias, "Universal codeword sets and representations of the integers",
/// IEEE Trans. Inf. Theory 21, 1975), the way QSGD writes its levels. For each integer that is not 0: the number of
/// zeros before it plus one, its sign (a one is minus), its magnitude. If zeros end the string, their number plus one
/// follows. The code of n is L zeros, a one and the L lower bits of n, L = floor(log2 n); low bits first.
///
/// The sum of two strings of integers never takes more bits than both strings together: where both have an integer that
/// is not 0, the sum has one gap and one sign less, which saves more than its larger magnitude costs.
namespace gossamer::elias {

/// The largest count of integers. The code of any gap among them fits into one BitReader::peek().
constexpr std::size_t kMaxCount = (std::size_t{1} << 28) - 1;

/// How many integers are not 0, and the sum of their magnitudes.
struct Tally {
  std::uint64_t nonzero = 0;
  std::uint64_t magnitudes = 0;
};

/// Upper bound on the bytes of `count` integers with this tally: codes grow with the logarithm, so that they are
/// longest when all gaps and all magnitudes are alike.
std::size_t max_bytes(std::size_t count, const Tally& tally) noexcept;

/// Expected bytes of `count` integers, each of which is not 0 with probability `share`, and then has this magnitude.
std::size_t expected_bytes(std::size_t count, double share, double magnitude = 1.0) noexcept;

/// A code of up to 64 bits.
struct Code {
  std::uint64_t bits = 0;
  unsigned count = 0;
};

/// Writes integers that are not 0, by ascending position, into memory that is known to be large enough.
class Writer {
 public:
  explicit Writer(MutableBytes out) noexcept : begin_(out.data()), bits_(out) {}
  void put(std::size_t position, std::int32_t value) noexcept;
  /// Ends a string of `count` integers, of which those not put are 0. Returns the bytes written.
  std::size_t finish(std::size_t count) noexcept;

 private:
  void put_code(Code code) noexcept;

  const std::byte* begin_;
  BitWriter bits_;
  std::size_t next_ = 0;  ///< the first position that may follow
};

/// Reads untrusted bytes, from one integer that is not 0 to the next.
class Reader {
 public:
  /// The integers that are possible. The constructor and next() throw `corrupt` for others; `count` is at most
  /// kMaxCount.
  struct Range {
    std::int64_t least = 0;
    std::int64_t greatest = 0;
  };
  Reader(Bytes in, std::size_t count, const Range& range) : bits_(in), count_(count), range_(range) { next(); }

  /// The position of the current integer; `count` after the last one.
  [[nodiscard]] std::size_t position() const noexcept { return position_; }
  [[nodiscard]] std::int32_t value() const noexcept { return value_; }
  void next();

 private:
  BitReader bits_;
  std::size_t count_;
  Range range_;
  std::size_t next_ = 0;
  std::size_t position_ = 0;
  std::int32_t value_ = 0;
};

}  // namespace gossamer::elias
