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

/// The loop has no branch, which random signs would mislead, and no shift by `k`, which would keep it from vectors.
void add_signed(std::span<const float, LengthSketch::kSums> block, std::uint64_t signs,
                std::span<double> sums) noexcept {
  static constexpr std::array<std::uint32_t, LengthSketch::kSums> kBits = {
      0x1, 0x2, 0x4, 0x8, 0x10, 0x20, 0x40, 0x80, 0x100, 0x200, 0x400, 0x800, 0x1000, 0x2000, 0x4000, 0x8000};
  for (std::size_t k = 0; k < block.size(); ++k) {
    const std::uint32_t flip = static_cast<std::uint32_t>((static_cast<std::uint32_t>(signs) & kBits[k]) == 0) << 31;
    sums[k] += static_cast<double>(std::bit_cast<float>(std::bit_cast<std::uint32_t>(block[k]) ^ flip));
  }
}

}  // namespace

LengthSketch::LengthSketch(std::span<const float> vector) noexcept {
  const std::size_t blocks = vector.size() / kSums;
  for (std::size_t i = 0; i < blocks; ++i) add_signed(vector.subspan(i * kSums).first<kSums>(), signs_of(i), sums_);
  std::array<float, kSums> rest{};
  std::ranges::copy(vector.subspan(blocks * kSums), rest.begin());
  add_signed(rest, signs_of(blocks), sums_);
}

double LengthSketch::squared_distance(const LengthSketch& other) const noexcept {
  double squares = 0;
  for (std::size_t k = 0; k < kSums; ++k) squares += (sums_[k] - other.sums_[k]) * (sums_[k] - other.sums_[k]);
  return squares;
}

}  // namespace gossamer
