#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

/// Counts, sizes, durations and rates as people type them, for all keys and all options of the command.
namespace gossamer {

/// A prefix with an i, as in Ki and MiB, is always a power of 1024.
enum class Quantity {
  count,     ///< 1e6, 10k, 125M, 7B: powers of 1000, and B for billions
  size,      ///< 512B, 64K, 64KB, 1.5GiB: powers of 1024
  duration,  ///< ns, us, ms, s, min, h, d
  rate,      ///< 10gbit, 1Gbps and 100Mbit/s are bits, 1.25GB/s and 1GBps are bytes: powers of 1000
};

/// A number without a unit. It may be hexadecimal, such as 0x1.8p-6.
[[nodiscard]] std::optional<double> parse_real(std::string_view text);

/// Returns how many times `unit` the text is, so a plain number is in that unit: "50ms" is 50000 in "us". Counts and
/// bytes need no `unit`. Returns nothing for a text that is no quantity of this kind.
[[nodiscard]] std::optional<double> parse_quantity(std::string_view text, Quantity kind, std::string_view unit = "");

/// The same for what must be a whole number from 0. A size with a prefix, such as 0.1M, is rounded to bytes.
[[nodiscard]] std::optional<std::uint64_t> parse_whole(std::string_view text, Quantity kind,
                                                       std::string_view unit = "");

/// A number for people, with at least so many digits and without an exponent: 1260, 0.0000126.
[[nodiscard]] std::string without_exponent(double value, int digits);

}  // namespace gossamer
