#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "base/function_ref.hpp"

namespace gossamer {

/// One rank's state of a pool: the header, the kept rows, the rows that wait for a deal, and a checksum of 8 bytes.
struct SavedPool {
  struct Header {
    static constexpr std::uint64_t kMagic = 0x314c4f5053534f47;  // "GOSSPOL1"

    std::uint64_t magic = kMagic;
    std::uint64_t row_bytes = 0;
    std::uint64_t capacity = 0;
    std::uint64_t keeps_newest = 0;
    std::uint64_t rank = 0;
    std::uint64_t ranks = 0;
    std::uint64_t deals = 0;
    std::uint64_t got = 0;
    std::uint64_t drawn = 0;
    std::uint64_t kept = 0;
    std::uint64_t waiting = 0;

    /// Of the whole state.
    [[nodiscard]] std::size_t bytes() const noexcept {
      return sizeof(Header) + (kept + waiting) * row_bytes + sizeof(std::uint64_t);
    }
  };

  /// Reads states that follow each other. The results refer to `bytes`. Throws `corrupt`.
  static std::vector<SavedPool> all_in(Bytes bytes);
  /// `out` has header.bytes() bytes.
  static void write(MutableBytes out, const Header& header, FunctionRef<void(ByteWriter&)> put_rows);

  Header header;
  Bytes kept;
  Bytes waiting;
};

/// What a rank tells the other ranks of the states that it loads.
struct LoadedPools {
  /// Throws `mismatch` if the states do not belong together.
  static LoadedPools of(std::span<const SavedPool> states);
  /// Returns the sum of all ranks' records. Throws `mismatch` unless they have each state of one moment exactly once.
  static LoadedPools of_all(std::span<const LoadedPools> all);

  std::uint64_t states = 0;
  std::uint64_t savers = 0;  ///< This is a sum of hashes of the ranks that have saved.
  std::uint64_t ranks = 0;
  std::uint64_t deals = 0;
  std::uint64_t got = 0;
  std::uint64_t kept = 0;
  std::uint64_t unchanged = 0;  ///< So many ranks have only their own state, and the same PoolSpec as then.

 private:
  void add(const LoadedPools& more);
};

}  // namespace gossamer
