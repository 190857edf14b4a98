#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>
#include <span>
#include <utility>

#include "lib/engine/buffer.hpp"
#include "lib/pool/counter_random.hpp"
#include "lib/pool/pool_spec.hpp"

namespace gossamer {

/// The rows that a rank keeps: a uniform sample of the rows that it has got (Vitter's algorithm R), or the newest rows.
class Reservoir {
 public:
  /// How many rows have come and gone.
  struct Counts {
    std::uint64_t got = 0;
    std::uint64_t drawn = 0;
  };

  /// Takes all pages at once. So the process does not grow later, and no deal waits for page faults.
  Reservoir(const PoolSpec& spec, const RandomStream& random)
      : spec_(spec), slots_(random, 0), draws_(random, 1), memory_(spec.capacity * spec.row_bytes) {
    std::memset(memory_.bytes().data(), 0, memory_.bytes().size());
  }

  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  /// If the reservoir keeps the newest rows, row 0 is the oldest.
  [[nodiscard]] const std::byte* operator[](std::size_t row) const noexcept {
    return at((oldest_ + row) % spec_.capacity);
  }

  /// for_each(visit) must call visit(row) for each new row, and the rows must outlive this call. The slots of many
  /// rows are drawn before the first of them is copied. So the cache misses overlap, and no branch depends on chance.
  template <typename ForEach>
  void put_each(const ForEach& for_each) {
    std::array<std::pair<std::byte*, const std::byte*>, kCopiesAtOnce> copies;
    std::size_t count = 0;
    const auto copy_all = [&] {
      for (const auto& [to, from] : std::span(copies).first(count)) __builtin_prefetch(to, 1);
      for (const auto& [to, from] : std::span(copies).first(count)) std::memcpy(to, from, spec_.row_bytes);
      count = 0;
    };
    for_each([&](const std::byte* row) {
      const std::size_t slot = std::min(next_slot(), spec_.capacity);
      copies[count] = {at(slot), row};
      count += slot < spec_.capacity ? 1 : 0;
      if (count == copies.size()) copy_all();
    });
    copy_all();
  }
  void put(Bytes rows) {
    put_each([&](const auto& visit) {
      for (std::size_t at = 0; at < rows.size(); at += spec_.row_bytes) visit(&rows[at]);
    });
  }
  /// The reservoir must have rows.
  [[nodiscard]] const std::byte* draw() noexcept { return (*this)[draws_.below(size_, counts.drawn++)]; }
  void clear() noexcept {
    size_ = oldest_ = 0;
    counts = {};
  }

  Counts counts;

 private:
  static constexpr std::size_t kCopiesAtOnce = 64;

  [[nodiscard]] std::byte* at(std::size_t slot) const noexcept {
    return memory_.bytes().data() + slot * spec_.row_bytes;
  }

  /// Counts a new row, and returns its slot. A slot from the capacity on drops the row.
  std::size_t next_slot() noexcept {
    const std::uint64_t before = counts.got++;
    if (size_ < spec_.capacity) {
      // A sample from a smaller pool has only a part of the earlier rows, so it takes the same part of later rows.
      const bool takes = spec_.keeps_newest || size_ == before || slots_.below(before, before) < size_;
      return takes ? size_++ : spec_.capacity;
    }
    if (spec_.keeps_newest) return std::exchange(oldest_, oldest_ + 1 == size_ ? 0 : oldest_ + 1);
    return slots_.below(before + 1, before);
  }

  PoolSpec spec_;
  CounterRandom slots_;
  CounterRandom draws_;
  Buffer memory_;
  std::size_t size_ = 0;
  std::size_t oldest_ = 0;
};

}  // namespace gossamer
