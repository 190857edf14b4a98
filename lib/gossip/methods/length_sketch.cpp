#include "lib/gossip/methods/length_sketch.hpp"

#include <algorithm>
#include <bit>
#include <cstdint>

namespace gossamer {
namespace {

/// Random signs for block number `block` of sixteen elements, a bit for each (the finaliser of SplitMix64).
std::uint64_t signs_of(std::uint64_t block) noexcept {
  std::uint64_t bits = (block + 1) * 0x9e3779b97f4a7c15ULL;
  bits = (bits ^ (bits >> 30)) * 0xbf58476d1ce4e5b9ULL;
  bits = (bits ^ (bits >> 27)) * 0x94d049bb133111ebULL;
  return bits ^ (bits >> 31);
}

}  // namespace

LengthSketch::LengthSketch(std::span<const float> vector) noexcept {
  for (std::size_t first = 0; first < vector.size(); first += kSums) {
    const std::uint64_t signs = signs_of(first / kSums);
    const std::span<const float> block = vector.subspan(first, std::min(kSums, vector.size() - first));
    for (std::size_t k = 0; k < block.size(); ++k) {
      // A branch on random signs would be mispredicted half of the time.
      const std::uint64_t flip = ~signs >> k << 63;
      sums_[k] += std::bit_cast<double>(std::bit_cast<std::uint64_t>(static_cast<double>(block[k])) ^ flip);
    }
  }
}

double LengthSketch::squared_distance(const LengthSketch& other) const noexcept {
  double squares = 0;
  for (std::size_t k = 0; k < kSums; ++k) squares += (sums_[k] - other.sums_[k]) * (sums_[k] - other.sums_[k]);
  return squares;
}

}  // namespace gossamer
