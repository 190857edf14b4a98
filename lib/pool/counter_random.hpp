#pragma once

#include <cstdint>

#include "base/philox.hpp"

namespace gossamer {

/// Random numbers that depend only on a key and an index, so that a saved pool needs no generator's state. The numbers
/// are those of SplitMix64 (Steele, Lea, Flood, OOPSLA 2014). Philox would take longer than the copy of a short row.
class CounterRandom {
 public:
  /// Each `use` of a stream gives other numbers.
  CounterRandom(const RandomStream& stream, std::uint64_t use) noexcept {
    const std::array<std::uint32_t, 4> words = stream.words(use);
    key_ = std::uint64_t{words[0]} << 32 | words[1];
  }

  /// Returns a number from 0 to `end` - 1.
  [[nodiscard]] std::uint64_t below(std::uint64_t end, std::uint64_t index) const noexcept {
    __extension__ using Wide = unsigned __int128;
    std::uint64_t bits = key_ + index * 0x9e3779b97f4a7c15ULL;
    bits = (bits ^ bits >> 30) * 0xbf58476d1ce4e5b9ULL;
    bits = (bits ^ bits >> 27) * 0x94d049bb133111ebULL;
    return static_cast<std::uint64_t>(Wide{bits ^ bits >> 31} * end >> 64);
  }

 private:
  std::uint64_t key_;
};

}  // namespace gossamer
