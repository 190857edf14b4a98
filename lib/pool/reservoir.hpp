#pragma once

#include <cstdint>
#include <cstring>

#include "lib/engine/buffer.hpp"
#include "lib/pool/chance.hpp"

namespace gossamer {

/// What a rank asks of its part of a pool.
struct PoolSpec {
  std::size_t row_bytes = 0;
  std::size_t capacity = 0;  ///< In rows.
  bool keeps_newest = false;
};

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
      : spec_(spec), places_(random, 0), draws_(random, 1), memory_(spec.capacity * spec.row_bytes) {
    std::memset(memory_.bytes().data(), 0, memory_.bytes().size());
  }

  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  /// If the reservoir keeps the newest rows, row 0 is the oldest.
  [[nodiscard]] const std::byte* operator[](std::size_t row) const noexcept {
    return at((oldest_ + row) % spec_.capacity);
  }

  void put(const std::byte* row) noexcept {
    std::size_t place = size_;
    if (size_ < spec_.capacity) {
      // A sample from a smaller pool has only a part of the earlier rows, so it takes the same part of later rows.
      const bool takes = spec_.keeps_newest || size_ == counts.got || places_.below(counts.got, counts.got) < size_;
      place = takes ? size_++ : spec_.capacity;
    } else if (spec_.keeps_newest) {
      place = oldest_;
      oldest_ = oldest_ + 1 == size_ ? 0 : oldest_ + 1;
    } else {
      place = places_.below(counts.got + 1, counts.got);
    }
    ++counts.got;
    if (place < spec_.capacity) std::memcpy(at(place), row, spec_.row_bytes);
  }
  /// The reservoir must have rows.
  [[nodiscard]] const std::byte* draw() noexcept { return (*this)[draws_.below(size_, counts.drawn++)]; }
  void clear() noexcept {
    size_ = oldest_ = 0;
    counts = {};
  }

  Counts counts;

 private:
  [[nodiscard]] std::byte* at(std::size_t place) const noexcept { return &memory_.bytes()[place * spec_.row_bytes]; }

  PoolSpec spec_;
  Chance places_;
  Chance draws_;
  Buffer memory_;
  std::size_t size_ = 0;
  std::size_t oldest_ = 0;
};

}  // namespace gossamer
