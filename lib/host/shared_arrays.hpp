#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>

#include "lib/host/shared_region.hpp"

namespace gossamer {

/// The memory that a program has from goss_alloc. The ranks of a host see each other's: a region has an array for each
/// of them, all of one size. Any thread may call the member functions.
class SharedArrays {
 public:
  /// Where a rank's data lie, in terms that all ranks of the host understand.
  struct Address {
    std::uint64_t region = 0;  ///< its number; 0: the data are not in memory from goss_alloc
    std::uint64_t offset = 0;  ///< in the rank's array
  };

  SharedArrays() = default;
  /// Arrays that are still in use stay until the process ends.
  ~SharedArrays();
  SharedArrays(SharedArrays&&) = delete;

  /// Of a region with `ranks` arrays of `bytes` bytes.
  static std::size_t region_bytes(std::size_t ranks, std::size_t bytes) noexcept;

  /// Takes a region into use, in the same order on all ranks, and returns this rank's array, number `place`.
  std::byte* add(std::unique_ptr<SharedRegion> region, std::size_t place, std::size_t bytes);
  /// Throws `argument` if `array` is not in use. `stays`: the memory is not to be freed before the process ends.
  void remove(const std::byte* array, bool stays);

  /// Of this rank's data.
  [[nodiscard]] Address address_of(const std::byte* data, std::size_t bytes) const;
  /// Where the rank at `place` has data at `offset` of its array, in the same region as this rank's `array`.
  [[nodiscard]] std::byte* find(const std::byte* array, std::size_t place, std::uint64_t offset) const;

 private:
  struct Region {
    std::uint64_t number;
    std::unique_ptr<SharedRegion> memory;
    std::size_t bytes;  // of each array
  };

  mutable std::mutex mutex_;
  std::map<const std::byte*, Region> regions_;  // by this rank's array
  std::uint64_t last_ = 0;
};

}  // namespace gossamer
