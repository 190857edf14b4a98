#include "base/checksum.hpp"

#include "base/philox.hpp"

namespace gossamer {

std::uint64_t checksum_of(Bytes bytes) noexcept {
  constexpr std::uint64_t kStart = 0xcbf29ce484222325ULL;
  std::uint64_t hash = kStart;
  std::size_t i = 0;
  for (; i + 8 <= bytes.size(); i += 8) {
    std::uint64_t word = 0;
    std::memcpy(&word, bytes.data() + i, 8);
    hash = (hash ^ word) * 0x100000001b3ULL;
    hash ^= hash >> 29;
  }
  return hash ^ fnv1a(reinterpret_cast<const char*>(bytes.data()) + i, bytes.size() - i, kStart);
}

}  // namespace gossamer
